"""Exit codes, the same for every command, and the errors that carry them."""

DONE = 0
ERROR = 1
CHANGES_PENDING = 2
UNHEALTHY = 3
REFUSED = 4
PARTIAL = 5
USAGE = 64
INTERRUPTED = 130
"""The exit code that shells use for Ctrl-C."""


class Stop(Exception):
    """End the command with this code; `sentence` goes to stderr. `rules`: the codes of the controller's refusals."""

    def __init__(self, code: int, sentence: str = "", *, rules: tuple[str, ...] = ()) -> None:
        self.rules = rules
        self.code = code
        self.sentence = self.reason = sentence
        super().__init__(sentence)


class RefusedUnchanged(Stop):
    """A request was refused for `reason`."""

    def __init__(self, reason: str) -> None:
        super().__init__(REFUSED, f"refused, nothing was changed: {reason}")
        self.reason = reason
