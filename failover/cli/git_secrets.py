"""Keeps keys and tokens out of Git: lists them in `.gitignore` files, and finds those that Git tracks already."""

import re
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path
from typing import TYPE_CHECKING

from failover.cli.render import print_message

if TYPE_CHECKING:
    from failover.model.policy import Policy

HEADER = "# Keys and tokens, which failover keeps out of Git"
KEY_FILES = ("*.key", "*.token", "*.secret", "*.credentials", "*.url", "*.env", "*.config", "kubeconfigs/")
"""The kinds of secret file in the manual. A notifier's `.url` holds its token, and a `.config` is a client file."""
ENCRYPTING_FILTERS = ("git-crypt", "crypt")
"""With these filters, of git-crypt and transcrypt, Git holds only the encrypted file."""
GIT_TIMEOUT_S = 20.0
_KUBECONFIG_SECRET = re.compile(
    rb"""(?<![\w-])(token|id-token|refresh-token|access-token|password|client-secret|client-key-data)["']?\s*:"""
)


def ignore_patterns(folder: Path, patterns: Iterable[str]) -> None:
    """Adds the patterns that the folder's `.gitignore` lacks. A failure is only a warning: the command's work matters more."""
    file = folder / ".gitignore"
    try:
        before = _read(file)
        if missing := [pattern for pattern in patterns if pattern not in before.splitlines()]:
            lines = missing if before else [HEADER, *missing]
            if before and not before.endswith("\n"):
                lines = ["", *lines]
            with file.open("a", encoding="utf-8", newline="\r\n" if "\r\n" in before else "\n") as out:
                out.write("".join(f"{line}\n" for line in lines))
    except OSError as error:
        print_message(
            f"warning: {file} cannot be written ({error.strerror}): keep its folder's keys out of Git"
        )


def ignore_file(secret: Path) -> None:
    """Lists a secret file in the `.gitignore` beside it, even outside a repository, because `git init` often comes later."""
    file = secret.resolve()
    patterns = []
    with suppress(OSError):
        patterns = _read(file.with_name(".gitignore")).splitlines()
    is_covered = any(pattern in patterns and fnmatchcase(file.name, pattern) for pattern in KEY_FILES)
    if not is_covered:
        ignore_patterns(file.parent, ["/" + re.sub(r"([\\*?\[ ])", r"\\\1", file.name)])


def _read(file: Path) -> str:
    return file.read_bytes().decode(errors="replace") if file.exists() else ""


def ignore_secrets_of(policy: Policy, folder: Path) -> None:
    """Ignores the secret files that the policy names, if they lie with its `folder`, or in some other repository."""
    project = folder.resolve().parent
    for file in secret_files_of(policy):
        # `join` keeps its kubeconfigs in a state directory, which has a `.gitignore` of its own.
        is_joined = file.parent.name == "kubeconfigs" and (file.parent.parent / ".gitignore").exists()
        if not is_joined and (file.is_relative_to(project) or _is_in_repository(file)):
            ignore_file(file)


def secret_files_of(policy: Policy) -> Iterator[Path]:
    """The files on this machine that the policy names, and that hold a secret. Symbolic links are followed."""
    from failover.policy.confinement import named_files
    from failover.policy.files import read_head
    from failover.policy.path_lists import split_path_list

    kubeconfigs = {
        file for entry in policy.fleet.clusters for file in split_path_list(entry.access.kubeconfig)
    }
    public_keys = {issuer.keys_file for issuer in policy.issuers}
    for name in dict.fromkeys(named_files(policy)):
        content = (read_head(Path(name)) or b"").strip() if name and name not in public_keys else b""
        if name in kubeconfigs:
            is_secret = bool(_KUBECONFIG_SECRET.search(content))  # one with only a credential plugin has none
        else:
            is_secret = bool(content) and (b"PRIVATE KEY" in content or b"BEGIN CERTIFICATE" not in content)
        if is_secret:
            yield Path(name).resolve()


def tracked_secrets(policy: Policy) -> Iterator[str]:
    """An error for each secret file of the policy that Git tracks."""
    for file in dict.fromkeys(filter(_is_in_repository, secret_files_of(policy))):
        try:
            is_tracked = bool(_git(file, "ls-files"))
            if (
                is_tracked
                and _git(file, "check-attr", "filter").rpartition(": ")[2] not in ENCRYPTING_FILTERS
            ):
                yield (
                    f"{file}: Git tracks this secret file. Run `git rm --cached` on it, and add it to "
                    "`.gitignore`. If it was ever pushed, replace the key: it stays in Git's history"
                )
        except (OSError, subprocess.SubprocessError) as error:
            cause = str(getattr(error, "stderr", None) or error).strip().partition("\n")[0]
            print_message(f"warning: cannot ask Git whether it tracks {file}: {cause}")


def _is_in_repository(file: Path) -> bool:
    return any((folder / ".git").exists() for folder in file.parents)


def _git(file: Path, *words: str) -> str:
    command = ["git", "--literal-pathspecs", "-C", str(file.parent), *words, "--", file.name]
    done = subprocess.run(  # noqa: S603 - the user's git, without a shell
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=GIT_TIMEOUT_S, check=True
    )
    return done.stdout.strip()
