"""Declares immutable values that are cheap to define, create, copy, compare and hash.

`@value_type` means `@dataclass(frozen=True, slots=True, kw_only=True)`, but builds a msgspec struct, whose methods are compiled.
The functions of `dataclasses` accept the result. A class with a base class, or with a field that is left out of `__init__`,
`repr` or the order, has to be a plain dataclass.
"""

import dataclasses
from annotationlib import Format, get_annotations
from typing import TYPE_CHECKING, Any, cast, dataclass_transform

import msgspec
from msgspec import Struct, StructMeta, structs

__all__ = ["ordered_value_type", "replace", "value_type"]


@dataclass_transform(frozen_default=True, kw_only_default=True, field_specifiers=(dataclasses.field,))
def value_type[T](cls: type[T]) -> type[T]:
    """Raises TypeError for a class that has to be a plain dataclass."""
    return cast(type[T], _struct_of(cls, order=False))


@dataclass_transform(
    frozen_default=True, kw_only_default=True, order_default=True, field_specifiers=(dataclasses.field,)
)
def ordered_value_type[T](cls: type[T]) -> type[T]:
    """A `value_type` that sorts like the tuple of its fields."""
    return cast(type[T], _struct_of(cls, order=True))


def _struct_of(cls: Any, *, order: bool) -> type:
    if cls.__bases__ != (object,):
        raise TypeError(f"{cls.__name__} has a base class: make it a dataclass")
    declared = [one for one in vars(cls).values() if isinstance(one, dataclasses.Field)]
    if not all(one.init and one.repr and one.hash is None and (one.compare or not order) for one in declared):
        raise TypeError(f"{cls.__name__} leaves a field out of a compiled method: make it a dataclass")
    # A struct compares all fields, so `dataclass` generates the methods that compare fewer. Otherwise it only describes the fields.
    fewer = not all(one.compare for one in declared)
    # A field may name its own class, or one that is defined further down.
    annotations = get_annotations(cls, format=Format.FORWARDREF)
    kept = {"__doc__": cls.__doc__, "__qualname__": cls.__qualname__, "__annotations__": annotations}
    cls.__doc__ = cls.__name__  # or `dataclass` derives one, which is slow
    dataclasses.dataclass(init=False, repr=False, eq=fewer, unsafe_hash=fewer, kw_only=True)(cls)
    body = {name: item for name, item in vars(cls).items() if name not in ("__dict__", "__weakref__")} | kept
    if "__eq__" in body:
        body["__ne__"] = object.__ne__
    for one in declared:
        if one.default_factory is not dataclasses.MISSING:
            body[one.name] = msgspec.field(default_factory=one.default_factory)
    return StructMeta(cls.__name__, (Struct,), body, frozen=True, kw_only=True, order=order)


if TYPE_CHECKING:
    from dataclasses import replace  # mypy checks the changed fields only for this function
else:

    def replace(value, /, **changes):
        """Like `dataclasses.replace`, and many times faster for a `value_type`."""
        if type(type(value)) is StructMeta:
            return structs.replace(value, **changes)
        return dataclasses.replace(value, **changes)
