"""Keeps track of simulated faults that overlap on the same target, so that each can start and end independently.

For example, if one fault kills a region and another kills a cluster in it, that cluster stays dead until both have ended.
"""

from collections.abc import Callable
from typing import Any

Undo = Callable[[], None]


class Layers(dict[Any, list[tuple[int, Any]]]):
    """Active faults by key. Several faults may share a key; the newest one's value counts. False without any fault."""

    def __init__(self) -> None:
        super().__init__()
        self._next = 0

    def put(self, key: Any, value: Any = True) -> Undo:
        """Start a fault, and return the function that ends it."""
        self._next += 1
        token = (self._next, value)
        self.setdefault(key, []).append(token)

        def undo() -> None:
            left = [item for item in self.get(key, ()) if item != token]
            if left:
                self[key] = left
            else:
                self.pop(key, None)

        return undo

    def on(self) -> tuple[Any, ...]:
        """Keys with an active fault."""
        return tuple(self)

    has = dict.__contains__
    """True while a fault with this key is active."""

    def top(self, key: Any, default: Any) -> Any:
        """The value of the newest fault with this key, or `default`."""
        layers = self.get(key)
        return layers[-1][1] if layers else default


class AttributeOverrides:
    """Attributes that faults have changed. Where faults overlap, the newest one's value counts, and each can end on its
    own.
    """

    def __init__(self) -> None:
        self._layers = Layers()
        self._original: dict[tuple[int, str], Any] = {}

    def __bool__(self) -> bool:
        """True while any attribute is changed."""
        return bool(self._layers)

    def set(self, owner: object, name: str, value: Any) -> Undo:
        """Set an attribute, and return the function that undoes it. The original value returns with the end of the last
        fault.
        """
        key = (id(owner), name)
        if not self._layers.has(key):
            self._original[key] = getattr(owner, name)
        undo_layer = self._layers.put(key, value)
        setattr(owner, name, value)

        def undo() -> None:
            undo_layer()
            setattr(owner, name, self._layers.top(key, self._original[key]))

        return undo
