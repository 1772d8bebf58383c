"""Sends a check to the leader and all standby controllers, because each has its own credentials, files and network."""

import re
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from failover.cli import exit_codes
from failover.cli.client.client_file import ClientContext
from failover.cli.client.remote import remote_of
from failover.cli.exit_codes import Stop
from failover.model import api, api_answers
from failover.model.fitness import CLUSTER, NOTIFIER, ZONE
from failover.model.text import without_name
from failover.status.controller_rows import ControllerRow
from failover.status.of_controllers import name_of

Row = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerAnswers:
    """The controllers' answers to one check.

    `results` and `failures` are keyed by controller name, leader first. `unasked`: controllers that no address reaches.
    """

    results: dict[str, list[Row]]
    failures: dict[str, Stop]
    unasked: list[ControllerRow]

    @property
    def several(self) -> bool:
        return len(self.results) + len(self.failures) + len(self.unasked) > 1


def ask_all[Q: api.Request](
    context: ClientContext, route: api.Route[Q], request: Q, *, at_standby: api.Route[Q]
) -> ControllerAnswers:
    """Send the request once to every controller, concurrently: to `route` at the leader, and to `at_standby` at the others.

    Raises Stop if none returns results.
    """
    remote = remote_of(context)
    known: list[ControllerRow] = (remote.call(api.STATUS, api.Nothing()) or {}).get("controllers", [])
    names = {one["holder"]: name_of(one) for one in known}
    if not known:
        rows = remote.call(route, request)["results"]
        return ControllerAnswers(results={remote.hello["controller"]: rows}, failures={}, unasked=[])
    greeted = sorted(remote.answering().items(), key=lambda pair: not pair[1]["acting"])
    lines = {hello["controller"]: (url, hello) for url, hello in greeted}

    def ask(url: str, hello: api_answers.Hello) -> Any:
        return remote.only(url, hello).call(route if hello["acting"] else at_standby, request, patient=False)

    results, failures = dict[str, list[Row]](), dict[str, Stop]()
    with ThreadPoolExecutor(len(context.controllers)) as pool:
        for holder, future in [(holder, pool.submit(ask, *line)) for holder, line in lines.items()]:
            try:
                answer = future.result()
            except Stop as stop:
                failures[names.get(holder, holder)] = stop
            else:
                answered = answer.get("controller", holder)  # a balancer may have chosen another one
                results[names.get(answered, answered)] = answer["results"]
    if not results:
        raise next(
            iter(failures.values()), Stop(exit_codes.ERROR, f"no controller of {context.name} answers")
        )
    unasked = [one for one in known if name_of(one) not in {*results, *failures}]
    return ControllerAnswers(results=results, failures=failures, unasked=unasked)


def live_problems(context: ClientContext) -> list[Row]:
    """Return the rows of `validate --live`.

    A row that only some controllers report names them, in `controllers` and in its sentence. An unreachable controller is a
    problem, unless the status shows that it passed its own checks. Raises Stop.
    """
    answers = ask_all(context, api.CHECK_LIVE, api.Nothing(), at_standby=api.CHECK_LIVE)
    alike: dict[object, tuple[Row, list[str]]] = {}
    for name, rows in answers.results.items():
        keys: set[object] = set()
        for row in rows:
            # Ages and counts differ between controllers that mean the same.
            key: object = (row["target"], row["warning"], re.sub(r"\d+", "", row["sentence"]))
            key = (key, row["sentence"]) if key in keys else key
            keys.add(key)
            alike.setdefault(key, (row, []))[1].append(name)
    found = [
        row if len(names) == len(answers.results) else _attribute_to_controllers(row, names)
        for row, names in alike.values()
    ]
    found += [
        _controller_problem(name, f"was not checked: {stop.sentence}") | {"unchecked": True}
        for name, stop in answers.failures.items()
    ]
    for one in answers.unasked:
        if one["state"] != "silent":
            sentence = (
                "is not reachable at any address in the client file, so this report uses "
                "the check results that it last sent to the leader"
            )
            found.append(_controller_problem(name_of(one), sentence, warning=True))
    return [*found, *reported_problems(answers.unasked)]


def reported_problems(controllers: Sequence[ControllerRow]) -> Iterator[Row]:
    """Yield rows like those of `live_problems`, from these controllers' reports to the leader."""
    for one in controllers:
        name = name_of(one)
        if one["state"] == "silent":
            yield _controller_problem(
                name, "is silent (not reporting), so it is unknown whether it could take over as leader"
            )
        elif not one.get("checked"):
            yield _controller_problem(name, "has not yet confirmed that it could take over as leader")
        for lack in one.get("lacks", ()):
            if lack["kind"] in (ZONE, CLUSTER, NOTIFIER):
                target = f"notifier {lack['name']}" if lack["kind"] == NOTIFIER else lack["name"]
                sentence = lack["sentence"] or "cannot be used"
                yield _attribute_to_controllers(
                    {"target": target, "sentence": sentence, "warning": False}, [name]
                )


def _attribute_to_controllers(row: Row, names: list[str]) -> Row:
    who = f"controller{'s' if names[1:] else ''} {', '.join(names)}"
    return {
        **row,
        "sentence": f"at {who}: {without_name(row['sentence'], row['target'])}",
        "controllers": names,
    }


def _controller_problem(name: str, sentence: str, *, warning: bool = False) -> Row:
    return {"target": f"controller {name}", "sentence": sentence, "warning": warning, "controllers": [name]}
