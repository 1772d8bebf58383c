"""Several properties on the same examples: Hypothesis takes longer to draw a fleet than the planner to plan for it."""

from collections.abc import Callable


class Properties:
    """As a decorator it collects functions that assert; `check` calls each. A failure's traceback names the function."""

    def __init__(self) -> None:
        self._collected: list[Callable[..., None]] = []

    def __call__(self, holds: Callable[..., None]) -> Callable[..., None]:
        self._collected.append(holds)
        return holds

    def check(self, *example: object) -> None:
        """All get the same objects: a property that changes one takes a copy."""
        assert self._collected
        for holds in self._collected:
            holds(*example)
