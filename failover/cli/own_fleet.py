"""Keeps the fleets of one machine apart: finds the fleet of a policy folder, and the state directory that belongs to it.

The machine's first fleet has `~/.local/state/failover`, and each further one `fleets/NAME` in it. A state directory names its
fleet in the file `owner`; those of 0.5.0 lack it. Imports nothing heavy, because `failover status` must finish in 0.3 s.
"""

import os
import re
import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.store.reader import NoStore, has_store, open_reader

OWNER_FILE = "owner"
KUBECONFIGS, INSTALLATIONS = "kubeconfigs", "installations"
PRIVATE_PARTS = (
    f"/{KUBECONFIGS}/",
    f"/{INSTALLATIONS}/",
    "/fleets/",
    "/backups/",
    "/*.db*",
    f"/{OWNER_FILE}",
)
"""The `.gitignore` patterns of a state directory, which may lie in the same repository as the policy."""
BYTES_MAX = 1024 * 1024
"""The size limit of a policy file."""
_NAME = r"[a-z0-9][-a-z0-9.]{0,62}"
_FLEET_KIND = re.compile(r"""\bkind["']?\s*:\s*["']?Fleet\b""")
_NAME_FIRST = re.compile(rf"""\bmetadata["']?\s*:[\s{{]*["']?name["']?\s*:\s*["']?({_NAME})["'\s,}}]""")


class OwnFleet(NamedTuple):
    """A fleet's name, and the absolute path of its policy folder."""

    name: str
    folder: Path

    def __str__(self) -> str:
        return f"{self.folder} holds the policy of fleet {self.name}"


class OtherFleet(Stop):
    """A command would have reached another fleet than that of its policy folder."""

    def __init__(self, sentence: str) -> None:
        super().__init__(exit_codes.USAGE, f"nothing was done: {sentence}")


def fleet_in(policies: Path) -> OwnFleet | None:
    """The fleet that a policy folder describes, also while the policy is invalid. None without a Fleet document."""
    for text in _texts(policies):
        if _FLEET_KIND.search(text) and (name := _fleet_name(text)):
            # People try the lab from a checkout of the project, whose `policies` is only an example.
            is_example = name == "example" and (policies.absolute().parent / "failover/shipped").is_dir()
            return None if is_example else OwnFleet(name, policies.resolve())
    return None


def _texts(policies: Path) -> Iterator[str]:
    """The text of each policy file, `fleet.yaml` first. Without its zero bytes, ASCII in UTF-16 can be searched too."""
    files = [policies]
    with suppress(OSError):
        files = [file for file in policies.iterdir() if file.suffix.lower() in (".yaml", ".yml", ".json")]
    for file in sorted(files, key=lambda file: (file.stem != "fleet", file)):
        with suppress(OSError):
            if file.is_file() and file.stat().st_size <= BYTES_MAX:
                text = file.read_bytes().replace(b"\0", b"").decode("utf-8", "ignore").lstrip("\ufeff")
                yield text.replace("\r", "\n")


def _fleet_name(text: str) -> str:
    # A pattern finds the usual spelling, also beside a syntax error, and spares every command the time to load a parser.
    for document in re.split(r"(?m)^---", re.sub(r"(?<!\S)#.*", "", text)):
        if _FLEET_KIND.search(document) and "failover/" in document:
            if match := _NAME_FIRST.search(f"{document}\n"):
                return match[1]
            from failover.policy.yaml_edits import policy_documents

            for data in policy_documents(document):
                with suppress(LookupError, TypeError):
                    if re.fullmatch(_NAME, name := str(data["metadata"]["name"])):
                        return name
    return ""


def first_state() -> Path:
    """`$XDG_STATE_HOME/failover`, usually `~/.local/state/failover`."""
    base = os.environ.get("XDG_STATE_HOME", "")
    return (Path(base) if base else Path.home() / ".local" / "state") / "failover"


def default_state(fleet: OwnFleet | None, *, is_new: bool = False) -> Path:
    """The state directory of a fleet, which need not exist yet. `is_new`: `init` is creating the fleet."""
    first = first_state()
    if fleet is None:
        return first
    own = first / "fleets" / fleet.name
    if os.path.lexists(own):
        return own
    if belongs_to(first, fleet):
        return first
    for state in (first, *sorted(first.glob("fleets/*"))):
        owner = _recorded_owner(state)
        # A renamed fleet must not silently begin with an empty store: `refuse_foreign_state` asks.
        if owner and owner.folder == fleet.folder and has_store(state) and not is_new:
            return state
    if _owner_name(first):
        return own
    # 0.5.0 recorded no owner. What it left belongs to a fleet that existed then.
    if has_store(first):
        return own if is_new else first
    if any(first.glob(f"{KUBECONFIGS}/*")) or any(first.glob(f"{INSTALLATIONS}/*")):
        return first if any(file.parent.parent == first.resolve() for file in _kubeconfigs(fleet)) else own
    return first


def belongs_to(state: Path, fleet: OwnFleet) -> bool:
    """Whether the directory is known to be this fleet's. Under 0.5.0, several installed fleets could share one."""
    owner = _recorded_owner(state)
    if (owner and owner.name == fleet.name) or os.path.lexists(state / INSTALLATIONS / fleet.name):
        return True
    return _stored_name(state) == fleet.name


def works_from_here(state: Path, fleet: OwnFleet) -> bool:
    """Whether the fleet was set up on this machine, and has no controllers that `install` put elsewhere."""
    if os.path.lexists(state / INSTALLATIONS / fleet.name / "record.json"):
        return False
    return belongs_to(state, fleet) or any(_kubeconfigs(fleet))


def claim_state(state: Path, fleet: OwnFleet | None) -> None:
    """Records whose state directory this is. Without the record, the store still tells, so a failure stops no command."""
    owner = _recorded_owner(state)
    if fleet is None or owner == fleet:
        return
    if _owner_name(state) not in ("", fleet.name) and not (owner and owner.folder == fleet.folder):
        return  # two fleets that 0.5.0 has installed share it
    with suppress(OSError):
        if state.parent == first_state() / "fleets":
            first_state().mkdir(mode=0o700, parents=True, exist_ok=True)
        state.mkdir(mode=0o700, parents=True, exist_ok=True)
        (state / OWNER_FILE).write_text(f"{fleet.name}\n{fleet.folder}\n")
        from failover.cli.git_secrets import ignore_patterns

        ignore_patterns(state, PRIVATE_PARTS)


def refuse_foreign_state(state: Path, fleet: OwnFleet, *, is_named: bool, uses_store: bool) -> None:
    """Raises Stop if a command would use another fleet's state or kubeconfigs. `is_named`: the user chose the directory."""
    owner = _recorded_owner(state)
    if owner and owner.name == fleet.name:
        return
    if not uses_store and belongs_to(state, fleet):
        return
    if (stored := _stored_name(state)) == fleet.name:
        return
    if owner and owner.folder == fleet.folder:
        if is_named:  # the fleet was renamed
            return
        raise OtherFleet(
            f"{fleet}, but it held fleet {owner.name}, whose state directory is {state}.\n"
            f"  If you renamed that fleet, add `--state {state}`. If this is another fleet, give it its own "
            f"directory: `mkdir -p {first_state() / 'fleets' / fleet.name}`",
        )
    if other := owner.name if owner else stored:
        raise OtherFleet(
            f"{fleet}, but the state directory {state} belongs to fleet {other}.\n"
            f"  For fleet {fleet.name}, choose another directory with --state or $FAILOVER_STATE, or use neither. "
            f"For fleet {other}, run the command in its own folder. Only if you renamed {other} to {fleet.name}: "
            f"`echo {fleet.name} > {shlex.quote(str(state / OWNER_FILE))}`",
        )
    for file in _kubeconfigs(fleet):
        with suppress(OSError):
            match = re.search(rf"(?m)^ +fleet: '?({_NAME})", file.read_text(errors="replace"))
            joined_from = _recorded_owner(file.parent.parent)
            if match and match[1] != fleet.name and not (joined_from and joined_from.folder == fleet.folder):
                raise OtherFleet(
                    f"{fleet}, but it names the kubeconfig {file} of fleet {match[1]}.\n"
                    "  If you copied that fleet's folder, delete its `cluster-*.yaml` here, and run `failover join`",
                )


def _kubeconfigs(fleet: OwnFleet) -> Iterator[Path]:
    """The kubeconfigs that `join` has written on this machine, and that the folder names."""
    for text in _texts(fleet.folder):
        for path in re.findall(rf"""(?<![\w.~])/[^\n'",{{}}]*/{KUBECONFIGS}/[-\w.]+\.yaml""", text):
            if os.path.lexists(path):
                yield Path(path)


def _owner_name(state: Path) -> str:
    return owner.name if (owner := _recorded_owner(state)) else _stored_name(state)


def _recorded_owner(state: Path) -> OwnFleet | None:
    with suppress(OSError, ValueError):
        name, _, folder = (state / OWNER_FILE).read_text().partition("\n")
        return OwnFleet(name.strip(), Path(folder.strip())) if name.strip() else None
    return None


def _stored_name(state: Path) -> str:
    """The fleet of the store's last status; "" if there is none. The command itself reports a damaged store."""
    with suppress(NoStore, OSError, LookupError, TypeError), open_reader(state) as reader:
        return str(reader.document("status")["fleet"])
    return ""
