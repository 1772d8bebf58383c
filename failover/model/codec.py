"""Converts values to plain JSON data and back by their type hints. Journal, store, wire and hashes all use it.

Handles dataclasses, StrEnum, tuples, frozensets (sorted), Mappings with string keys, Optional, datetime (RFC 3339),
timedelta (seconds), NewTypes, and unions of dataclasses with a class variable `kind` (their tag). `from_plain` refuses unknown
fields; `from_newer` skips them, for messages and documents that a later release may have written.
"""

import hashlib
import json
import types
from collections.abc import Callable, Mapping
from dataclasses import MISSING, field, fields, is_dataclass
from datetime import UTC, datetime, timedelta
from enum import Enum
from functools import cache
from operator import call
from typing import Any, Union, cast, get_args, get_origin, get_type_hints

from msgspec import Struct, structs

from failover.model.values import replace

SCALARS = frozenset((str, int, float, bool))
"""JSON holds these as they are."""


class DecodeError(ValueError):
    """Data does not fit the type; the message names the path."""


def later(default: Any, *, compare: bool = True) -> Any:
    """A dataclass field added after journals were written. Omitted from the JSON while it has its default, so that
    old hashes stay valid.
    """
    return field(default=default, compare=compare, metadata={"later": True})


def without_later_fields[T](value: T) -> T:
    """A dataclass with its `later` fields at their defaults, for a reader that refuses unknown fields."""
    known: Any = value
    return cast(
        T, replace(known, **{one.name: one.default for one in fields(known) if one.metadata.get("later")})
    )


def to_plain(value: Any) -> Any:
    """Plain JSON data of a value. Raises TypeError for an unsupported type."""
    if value is None or type(value) in SCALARS:
        return value
    if isinstance(value, datetime):
        return _timestamp(value)
    if isinstance(value, (tuple, list)):
        return [item if type(item) in SCALARS else to_plain(item) for item in value]
    cls: type = type(value)
    if _shape(cls) is not None:
        return {
            name: item if type(item) in SCALARS else to_plain(item) for name, item in one_level(value).items()
        }
    if isinstance(value, (int, float)):
        return value
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, str):
        return str(value)
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, Mapping):
        return {
            str(key): to_plain(item) for key, item in sorted(value.items(), key=lambda pair: str(pair[0]))
        }
    if isinstance(value, frozenset | set):
        return [to_plain(item) for item in sorted(value)]
    raise TypeError(f"cannot encode a value of type {type(value).__name__} as JSON")


def _timestamp(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat().replace("+00:00", "Z")


def canonical_json(value: Any, level: Callable[[Any], Any] | None = None) -> str:
    """Encode a value as JSON with sorted keys, no spaces and no NaN, so that the same value always gives the same bytes.

    `level` converts the objects that `json` cannot encode; the default is `one_level`.
    """
    return json.dumps(
        value,
        default=level or one_level,
        sort_keys=True,
        separators=(",", ":"),
        ensure_ascii=False,
        allow_nan=False,
        check_circular=False,  # values are trees
    )


@cache
def _shape(cls: type) -> tuple[tuple[str, ...], dict[str, Any], str] | None:
    """Return a dataclass's field names, the defaults of its `later` fields, and its tag. Return None for any other class.

    The tag is the class variable `kind`, or "" if `kind` is absent or an ordinary field.
    """
    if not is_dataclass(cls):
        return None
    names = tuple(item.name for item in fields(cls))
    defaults = {item.name: item.default for item in fields(cls) if item.metadata.get("later")}
    kind = getattr(cls, "kind", None)
    return names, defaults, kind if isinstance(kind, str) and "kind" not in names else ""


def one_level(value: Any) -> Any:
    """Converts one level of a value that the JSON encoder does not know; the encoder calls it again for the parts."""
    cls: type = type(value)
    if (shape := _shape(cls)) is not None:
        names, defaults, kind = shape
        plain = (
            structs.asdict(value)
            if isinstance(value, Struct)
            else {name: getattr(value, name) for name in names}
        )
        for name, default in defaults.items():
            if plain[name] == default:
                del plain[name]
        if kind:
            plain["kind"] = kind
        return plain
    if cls is datetime:
        return _timestamp(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, frozenset | set):
        return sorted(value)
    return to_plain(value)


def digest(value: Any) -> str:
    """SHA-256 of the canonical JSON, as hex."""
    return hashlib.sha256(canonical_json(value).encode()).hexdigest()


def from_plain[T](target: type[T] | Any, data: Any, path: str = "$") -> T:
    """A value of type `target` from plain JSON data. Raises DecodeError with the path of the fault."""
    try:
        return _fast_decoder(cast(Any, target))(data)  # type: ignore[no-any-return]
    except ValueError, TypeError, KeyError, AttributeError:
        return _decode(target, data, path)  # type: ignore[no-any-return]


def from_newer[T](target: type[T] | Any, data: Any) -> T:
    """Like `from_plain`, but skips the fields that this release does not know."""
    try:
        found: T = _fast_decoder(cast(Any, target))(data)
    except ValueError, TypeError, KeyError, AttributeError:
        found = from_plain(target, _without_unknown_fields(target, data))
    return found


def encode_keeping_unknown(target: Any, stored: str | None, value: Any) -> str:
    """Return the JSON of `value`, plus the fields of `stored` that this release does not know. Only unchanged list items keep such
    fields.
    """
    old = json.loads(stored) if stored else None
    if old is None or (known := _without_unknown_fields(target, old)) == old:
        return canonical_json(value)
    return canonical_json(_merge_unknown_fields(old, known, to_plain(value)))


def _merge_unknown_fields(old: Any, known: Any, new: Any) -> Any:
    if isinstance(old, dict) and isinstance(new, dict):
        unknown = {key: item for key, item in old.items() if key not in known}
        return unknown | {
            key: _merge_unknown_fields(old[key], known[key], item) if key in known else item
            for key, item in new.items()
        }
    if isinstance(old, list) and isinstance(new, list):
        whole = {canonical_json(part): item for part, item in zip(known, old, strict=True)}
        return [whole.get(canonical_json(item), item) for item in new]
    return new


def _without_unknown_fields(target: Any, data: Any) -> Any:
    """The data without unknown fields. What does not fit the type otherwise stays as it is."""
    origin, arguments = get_origin(target), get_args(target)
    if origin in (Union, types.UnionType):
        options = [one for one in arguments if one is not type(None)]
        tag = data.get("kind") if isinstance(data, dict) else None
        fitting = [one for one in options if len(options) == 1 or getattr(one, "kind", 0) == tag]
        return _without_unknown_fields(fitting[0], data) if fitting else data
    if isinstance(data, list) and origin in (tuple, list, frozenset):
        each = arguments if origin is tuple and Ellipsis not in arguments else arguments[:1] * len(data)
        return (
            list(map(_without_unknown_fields, each, data, strict=False)) if len(each) == len(data) else data
        )
    if isinstance(data, dict) and origin is not None and issubclass(origin, Mapping):
        return {key: _without_unknown_fields(arguments[1], item) for key, item in data.items()}
    if isinstance(data, dict) and isinstance(target, type) and is_dataclass(target):
        hints = _hints(target)
        return {key: _without_unknown_fields(hints[key], item) for key, item in data.items() if key in hints}
    return data


def _without_new_type(target: Any) -> Any:
    while hasattr(target, "__supertype__"):
        target = target.__supertype__
    return target


@cache
def _fast_decoder(target: Any) -> Callable[[Any], Any]:
    """A decoder for data that fits. For other data it raises, and `_decode` finds the path of the fault."""
    target = _without_new_type(target)
    origin, arguments = get_origin(target), get_args(target)
    if target in SCALARS:
        return lambda data: data if type(data) is target else _decode(target, data, "")
    if origin in (Union, types.UnionType):
        return _fast_union_decoder(arguments)
    if origin is tuple and arguments[1:] == (Ellipsis,):
        item = _fast_decoder(arguments[0])
        return lambda data: tuple(map(item, data)) if type(data) is list else _decode(target, data, "")
    if origin is tuple:
        items = [_fast_decoder(one) for one in arguments]
        return lambda data: (
            tuple(map(call, items, data, strict=False))
            if type(data) is list and len(data) == len(items)
            else _decode(target, data, "")
        )
    if origin in (dict, Mapping):
        item = _fast_decoder(arguments[1])
        return lambda data: {key: item(one) for key, one in data.items()}
    if isinstance(target, type) and is_dataclass(target):
        return _fast_dataclass_decoder(target)
    if isinstance(target, type) and issubclass(target, Enum):
        return {one.value: one for one in target}.__getitem__
    if target in (datetime, timedelta):
        return lambda data: _decode_plain_type(target, data, "")
    return lambda data: _decode(target, data, "")


def _fast_union_decoder(options: tuple[Any, ...]) -> Callable[[Any], Any]:
    rest = [one for one in options if one is not type(None)]
    if len(rest) == 1:
        only = _fast_decoder(rest[0])
        return lambda data: None if data is None else only(data)
    kinds = {str(one.kind): _fast_decoder(one) for one in reversed(rest) if hasattr(one, "kind")}
    return lambda data: kinds[data["kind"]](data) if type(data) is dict else _decode_union(options, data, "")


def _fast_dataclass_decoder(target: type) -> Callable[[Any], Any]:
    # By the key in the data: the field's name, which as an interned string is the faster keyword, its type and its decoder.
    parts: dict[str, tuple[str, Any, Callable[[Any], Any]]] = {}
    tag = "kind" if (shape := _shape(target)) and shape[2] else None

    def decode(data: Any) -> Any:
        if not parts:  # filled at the first use: a type may contain itself
            hints = {one.name: _without_new_type(_hints(target)[one.name]) for one in fields(target)}
            parts.update({name: (name, hint, _fast_decoder(hint)) for name, hint in hints.items()})
        given = {}
        for key, item in data.items():
            if key != tag:
                name, hint, decoder = parts[key]
                given[name] = item if type(item) is hint and hint in SCALARS else decoder(item)
        return target(**given)

    return decode


@cache
def _hints(cls: type) -> dict[str, Any]:
    return get_type_hints(cls)


def _decode(target: Any, data: Any, path: str) -> Any:
    target = _without_new_type(target)
    if (type(data) is target and target in SCALARS) or target is Any or target is object:
        return data
    origin = get_origin(target)
    if origin in (Union, types.UnionType):
        return _decode_union(get_args(target), data, path)
    if origin in (tuple, list):
        return _decode_sequence(target, origin, data, path)
    if origin is frozenset:
        if not isinstance(data, list):
            raise DecodeError(f"{path}: expected a list")
        return frozenset(_decode(get_args(target)[0], item, f"{path}[{i}]") for i, item in enumerate(data))
    if origin is not None and issubclass(origin, Mapping):
        if not isinstance(data, dict):
            raise DecodeError(f"{path}: expected an object")
        return {key: _decode(get_args(target)[1], item, f"{path}.{key}") for key, item in data.items()}
    if isinstance(target, type):
        return _decode_plain_type(target, data, path)
    raise DecodeError(f"{path}: no decoder for {target!r}")


def _decode_sequence(target: Any, origin: Any, data: Any, path: str) -> Any:
    if not isinstance(data, list | tuple):
        raise DecodeError(f"{path}: expected a list")
    arguments = get_args(target)
    if (origin is tuple and len(arguments) != 2) or (origin is tuple and arguments[1] is not Ellipsis):
        if len(arguments) != len(data):
            raise DecodeError(f"{path}: expected {len(arguments)} items")
        return tuple(_decode(arguments[i], item, f"{path}[{i}]") for i, item in enumerate(data))
    return origin(_decode(arguments[0], item, f"{path}[{i}]") for i, item in enumerate(data))


def _decode_union(options: tuple[Any, ...], data: Any, path: str) -> Any:
    if data is None:
        if type(None) in options:
            return None
        raise DecodeError(f"{path}: must not be null")
    rest = [option for option in options if option is not type(None)]
    if len(rest) == 1:
        return _decode(rest[0], data, path)
    if isinstance(data, dict) and "kind" in data:
        for option in rest:
            if str(getattr(option, "kind", None)) == data["kind"]:
                return _decode(option, data, path)
        raise DecodeError(f"{path}: unknown kind {data['kind']!r}")
    for option in rest:
        if isinstance(option, type) and not is_dataclass(option) and isinstance(data, option):
            return data
    raise DecodeError(f"{path}: the value matches none of the allowed types")


def _decode_plain_type(target: type, data: Any, path: str) -> Any:
    if is_dataclass(target):
        return _decode_dataclass(target, data, path)
    if issubclass(target, Enum):
        try:
            return target(data)
        except ValueError as error:
            raise DecodeError(f"{path}: {error}") from None
    if target is datetime and isinstance(data, str):
        try:
            moment = datetime.fromisoformat(data)
        except ValueError as error:
            raise DecodeError(f"{path}: {error}") from None
        if moment.tzinfo is None:
            raise DecodeError(f"{path}: the timestamp {data} has no time zone")
        return moment
    if target is timedelta and isinstance(data, int | float) and not isinstance(data, bool):
        return timedelta(seconds=data)
    if target is float and isinstance(data, int) and not isinstance(data, bool):
        return float(data)
    if target is int and isinstance(data, bool):
        raise DecodeError(f"{path}: expected int, not a boolean")
    if isinstance(data, target):
        return data
    raise DecodeError(f"{path}: expected {target.__name__}, not {type(data).__name__}")


def _decode_dataclass(target: type, data: Any, path: str) -> Any:
    if not isinstance(data, dict):
        raise DecodeError(f"{path}: expected an object")
    hints = _hints(target)
    known = {item.name: item for item in fields(target)}
    tagged = isinstance(getattr(target, "kind", None), str) and "kind" not in known
    unknown = set(data) - set(known) - ({"kind"} if tagged else set())
    if unknown:
        raise DecodeError(f"{path}: unknown field {min(unknown)!r}")
    values: dict[str, Any] = {}
    for name, item in known.items():
        if name in data:
            values[name] = _decode(hints[name], data[name], f"{path}.{name}")
        elif item.default is MISSING and item.default_factory is MISSING:
            raise DecodeError(f"{path}: {name} is missing")
    return target(**values)
