"""Prints every field of a journal entry that this release can read."""

from dataclasses import fields, is_dataclass
from typing import Any, get_args, get_type_hints

from failover.model.journal import Entry


def journal_fields() -> set[str]:
    found: set[str] = set()
    left: list[Any] = [Entry]
    while left:
        left += get_args(one := left.pop())
        if isinstance(one, type) and is_dataclass(one):
            for field in fields(one):
                if (name := f"{one.__name__}.{field.name}") not in found:
                    found.add(name)
                    left.append(get_type_hints(one)[field.name])
    return found


if __name__ == "__main__":
    print("\n".join(sorted(journal_fields())))
