"""`failover status`: reads the status from the store and shows it, once or again whenever something changes."""

import json
import re
import time
from contextlib import redirect_stdout
from typing import Any

from failover.cli import clock, exit_codes, render
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.views.status_focus import focus_on
from failover.model.user import Role, User
from failover.status.conditions import is_healthy
from failover.status.document import Status
from failover.status.of_backups import unfinished_restore_text
from failover.status.times import is_current
from failover.store.reader import NoStore
from failover.store.status_reading import explain_status_errors, status_in

WATCH_EVERY_S = 1.0
VOLATILE_FIELDS = frozenset(
    {
        *("at", "age_s", "seen_at", "inventory_at", "looked_at", "expires_wall", "journal_head", "serial"),
        *("signals", "nodes", "workloads", "quotas", "safe_until", "lag_s", "position", "backup"),
    }
)
_DURATION = re.compile(r"\d+(\.\d+)? (s|min|h|d)\b")


def status(place: Place, *, output: render.Format, watch: bool, exit_code: bool, name: str = "") -> None:
    """Carry out the command, for the application or domain `name` if there is one. Raises Stop; a watch ends by Ctrl-C only."""
    if watch:
        if render.screen().rows is None or render.is_machine_format(output):
            _append_changes(place, output, name)
        else:
            _redraw(place, output, name)
    found = read_status(place)
    render.out(_render_status(place, found, output, name))
    if exit_code and not healthy(found, name):
        raise Stop(exit_codes.UNHEALTHY)


def _append_changes(place: Place, output: render.Format, name: str) -> None:
    """Write the status again whenever it changes, below what was written before: for pipes and files."""
    found = read_status(place)
    shown = trouble = ""
    while True:
        text = _render_status(place, found, output, name)
        part = focus_on(found, name).status if name else found
        if _comparable_text(part, text, output) != shown:
            heading = (
                "" if not shown or render.is_machine_format(output) else f"\n--- {found['at'][11:19]} UTC\n"
            )
            render.out(heading + (render.stream_document(part, output) or text))
            shown = _comparable_text(part, text, output)
        time.sleep(WATCH_EVERY_S)
        try:
            found = read_status(place)
            trouble = ""
        except Stop as stop:
            if stop.sentence != trouble:
                render.print_message(stop.sentence)
            trouble = stop.sentence


def _redraw(place: Place, output: render.Format, name: str) -> None:
    """Show the status in place on a terminal, until Ctrl-C; what was shown last stays there."""
    text = _render_status(place, read_status(place), output, name)
    with render.full_screen() as draw:
        while True:
            draw(text)
            time.sleep(WATCH_EVERY_S)
            try:
                text = _render_status(place, read_status(place), output, name)
            except Stop as stop:
                text = f"{stop.sentence}\n"
            except NoStore as error:
                text = f"{error}\n"


def _render_status(place: Place, found: Status, output: render.Format, name: str) -> str:
    """Render the status for the current screen size."""
    from failover.cli.views.status import show

    with explain_status_errors(), redirect_stdout(render.TextPage(render.screen())) as page:
        show(found, output, authenticated_user(place), name)
    return page.collected()


def authenticated_user(place: Place) -> User | None:
    """Return the authenticated user, or None where no single role applies: on a controller's machine, or with several
    grants.
    """
    if place.remote is None:
        return None
    from failover.cli.client.remote import remote_of

    hello = remote_of(place.remote).hello
    if len(hello.get("grants", ())) > 1:
        return None
    return User(
        name=hello["user"],
        role=Role(hello["role"]),
        token_sha256=(),
        applications=tuple(hello["applications"]),
    )


def _comparable_text(found: Status, text: str, output: render.Format) -> str:
    """Return the text without durations and column widths, so that a watch prints only real changes.

    For JSON and YAML, use the document without its constantly changing fields.
    """
    if render.is_machine_format(output):
        text = json.dumps(without_volatile_fields(found))
    return " ".join(_DURATION.sub("…", text).split())


def read_status(place: Place) -> Status:
    """The status document, with its age and whether a controller is active. Raises Stop where there is none to read."""
    try:
        with place.reader() as reader:
            return status_in(reader, clock.now())
    except NoStore as error:
        raise Stop(exit_codes.ERROR, str(error)) from None
    except Stop as stop:
        from failover.cli.install.record import unfinished_restore

        if place.remote and (about := unfinished_restore(place.state, place.remote.fleet)):
            raise Stop(stop.code, f"{unfinished_restore_text(about)}.\n{stop.sentence}") from None
        raise


def healthy(status: Status, name: str = "") -> bool:
    """Whether `--exit-code` reports the fleet, or its application or domain `name`, as healthy."""
    focus = focus_on(status, name)
    # Planned downtime is no fault, but its clients are not served.
    is_down = any(row.get("moves_volumes") for row in focus.status["applications"])
    return is_healthy(focus.conditions) and not is_down and (not name or is_current(status))


def without_volatile_fields(value: Any) -> Any:
    """Drop the fields that change while nothing happens: ages, votes and repeated inventories."""
    if isinstance(value, dict):
        well = value.get("verdict") == "HEALTHY"
        return {
            key: without_volatile_fields(item)
            for key, item in value.items()
            if key not in VOLATILE_FIELDS and not (well and key == "sentence")
        }
    return [without_volatile_fields(item) for item in value] if isinstance(value, list) else value
