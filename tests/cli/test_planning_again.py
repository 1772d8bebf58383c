"""With `--yes`, a plan that is out of date before it starts is made again."""

import json
from pathlib import Path
from typing import Any

import pytest

from failover.cli import exit_codes, run_plan
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.render import Format
from failover.model import api


@pytest.mark.parametrize(
    ("fields", "yes", "rule", "refusals", "starts", "code"),
    [
        ({"kind": "sync"}, True, "stale-plan", 2, 3, exit_codes.DONE),
        ({"kind": "sync"}, True, "stale-plan", 99, run_plan.PLANS_MAX, exit_codes.REFUSED),
        ({"kind": "sync"}, False, "stale-plan", 1, 1, exit_codes.REFUSED),
        ({"kind": "sync"}, True, "busy", 1, 1, exit_codes.REFUSED),
        ({"kind": "switch", "accept_loss": True}, True, "stale-plan", 1, 1, exit_codes.REFUSED),
        (
            {"kind": "switch", "accept_loss": True, "cluster": "south-1"},
            True,
            "stale-plan",
            2,
            3,
            exit_codes.DONE,
        ),
        (
            {"kind": "switch", "accept_loss": True, "cluster": "south-1"},
            True,
            "more-loss",
            1,
            1,
            exit_codes.REFUSED,
        ),
        ({"kind": "deploy", "previous": True}, True, "stale-plan", 1, 1, exit_codes.REFUSED),
    ],
    ids=[
        "settles",
        "never settles",
        "reviewed",
        "another rule",
        "data loss at an older controller",
        "the same loss",
        "more loss",
        "another version",
    ],
)
def test_which_plans_are_made_again(
    *,
    fields: dict[str, Any],
    yes: bool,
    rule: str,
    refusals: int,
    starts: int,
    code: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    tried: list[str] = []

    def controller(_place: Place, route: Any, request: Any, **_: Any) -> dict[str, Any]:
        if route is api.PLAN:
            plan = {"applications": [{"application": "shop", "release": f"v{len(tried)}"}]}
            loss = {"accepted_loss": [{"plan": len(tried)}]} if request.cluster else {}
            return {**loss, "plan": plan, "hash": str(len(tried)), "refusals": [], "empty": False}
        assert vars(request).get("accepted_loss") == ([{"plan": 0}] if request.cluster else None)
        tried.append(request.hash)
        if len(tried) <= refusals:
            raise Stop(exit_codes.REFUSED, rules=(rule,))
        return {"run": "one"}

    monkeypatch.setattr(run_plan, "command", controller)
    for name in ("confirm", "secrets_for"):
        monkeypatch.setattr(run_plan, name, lambda *_, **__: None)
    place, request = Place(state=tmp_path, policies=tmp_path), api.Planning(domain="north", **fields)
    try:
        ended = run_plan.move(place, request, yes=yes, wait=False, output=Format.JSON)
    except Stop as stop:
        ended = stop.code
    assert (ended, len(set(tried))) == (code, starts)
    assert json.loads(capsys.readouterr().out)["hash"] == tried[-1]
