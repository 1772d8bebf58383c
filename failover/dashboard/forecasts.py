"""Words the forecast of each loss for the live page's card "What if a region is lost now?"."""

from collections.abc import Iterator
from dataclasses import dataclass

from failover.controller.status.survivability import FORECASTS_KEPT
from failover.model.text import counted, join_abbreviated, short_duration
from failover.status.document import Details, Status
from failover.status.times import seconds_of

REASONS_MAX, COMMANDS_MAX = 2, 2


@dataclass(frozen=True, slots=True)
class AnswerStyle:
    word: str
    icon: str
    tone: str


ANSWERS = {
    "no": AnswerStyle("no", "down", "lost"),
    "unknown": AnswerStyle("unknown", "ask", ""),
    "person": AnswerStyle("needs a person", "person", "wait"),
    "automatic": AnswerStyle("automatic", "up", "good"),
}
"""The forecast's answers, worst first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LossCard:
    """`answer` is a key of `ANSWERS`. `reasons` pairs applications with the reason that they share."""

    region: str
    answer: str
    summary: str
    reasons: list[tuple[str, str]]
    commands: list[str]
    more: bool


def answer_of(row: Details) -> str:
    """The answer for a loss or an application. An older controller gives none."""
    answer = row.get("answer", "unknown")
    return answer if answer in ANSWERS else "unknown"


def writes_text(seconds: float) -> str:
    return f"{'under 1 s' if seconds < 1 else f'about {short_duration(seconds)}'} of writes"


def loss_cards(status: Status) -> list[LossCard]:
    """The forecast for the loss of each region, worst first."""
    outlook = status.get("outlook") or {}
    cards = [_card(outcome, outlook["at"]) for outcome in outlook.get("regions", ())]
    return sorted(cards, key=lambda card: list(ANSWERS).index(card.answer))


def _card(outcome: Details, at: str) -> LossCard:
    forecasts = sorted(outcome.get("forecast", ()), key=lambda entry: list(ANSWERS).index(answer_of(entry)))
    names_by_reason: dict[str, list[str]] = {}
    for entry in forecasts:
        if entry["why"]:
            names_by_reason.setdefault(entry["why"], []).append(entry["application"])
    reasons = [(join_abbreviated(names, 3), why) for why, names in names_by_reason.items()]
    commands = list(dict.fromkeys(command for entry in forecasts for command in entry["commands"]))
    return LossCard(
        region=outcome["domains"][0].removeprefix("region/"),
        answer=answer_of(outcome),
        summary="; ".join(_effects(outcome, at)),
        reasons=reasons[:REASONS_MAX],
        commands=commands[:COMMANDS_MAX],
        more=len(forecasts) >= FORECASTS_KEPT or len(reasons) > REASONS_MAX or len(commands) > COMMANDS_MAX,
    )


def _effects(outcome: Details, at: str) -> Iterator[str]:
    """What the loss would cost, in figures that do not age between two forecasts."""
    answer, forecasts = answer_of(outcome), outcome.get("forecast", ())
    if outcome["unseen"]:
        yield f"no recent inventory of {join_abbreviated(outcome['unseen'], 2)}"
        return
    if outcome["unplaced"]:
        yield f"{counted(outcome['unplaced'], 'replica')} would be missing"
    elif outcome["survives"] is False and outcome.get("names"):
        yield "this region's clients could not be served elsewhere"
    if "answer" not in outcome:
        yield "the leader's release does not forecast what automation would do"
    if outcome["shed"]:
        yield f"other applications would give up {counted(outcome['shed'], 'replica')}"
    for writer in outcome.get("databases", ())[:REASONS_MAX]:
        if writer["safe_until"]:
            behind_s = seconds_of(at) - seconds_of(writer["safe_until"])
            yield f"database {writer['database']} may lose {writes_text(behind_s)}"
    if len(forecasts) >= FORECASTS_KEPT:
        forecasts = ()  # the status may have dropped the slowest and the busiest
    times = [entry["recovery_s"] for entry in forecasts]
    if answer == "automatic" and times and None not in times:
        yield f"served again after about {short_duration(max(times))}"
    if loads := [entry["load_percent"] for entry in forecasts if entry["load_percent"] is not None]:
        yield f"busiest cluster at {max(loads):.0f} % load"
    if answer == "automatic":
        yield from [*outcome.get("uncertain", ()), *outcome.get("unproven", ())][:1]
