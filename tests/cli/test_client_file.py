"""Client files as people save them: each is read, or its error names place and cause, and never the token."""

from pathlib import Path

import pytest

from failover.cli.client.client_file import ClientContext, read_context
from failover.model.errors import LocalFault

TEXT = (
    "contexts:\n  - name: production\n    controllers: [https://east.example.net:7443]\n    token: s3cr3t\n"
)


def read(folder: Path, data: bytes) -> ClientContext:
    (file := folder / "config.yaml").write_bytes(data)
    file.chmod(0o600)
    return read_context([file], "")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-32"])
def test_other_encodings_are_read(tmp_path: Path, encoding: str) -> None:
    assert read(tmp_path, TEXT.encode(encoding)) == read(tmp_path, TEXT.encode())


def test_a_no_break_space_is_read_as_a_space_and_named(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert read(tmp_path, TEXT.replace("token: ", "token:\u00a0").encode()).token == "s3cr3t"
    assert "config.yaml:4:11" in (said := capsys.readouterr().err)
    assert "U+00A0" in said


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("    token", "\ttoken", r":4:1: .*a tab\b"),
        ("s3cr3t", '"s3cr3t', r":4:12: .*quote that begins here is not closed"),
        ("s3cr3t", "*s3cr3t", r":4:12: .*needs quotes"),
        ("s3cr3t", "!s3cr3t", r":4:12: .*needs quotes"),
        ("s3cr3t", "@s3cr3t", r":4:12: .*needs quotes"),
        ("s3cr3t", "s3cr3t\x1b", r":4:18: .*control character U\+001B"),
        ("production", "caf\xe9", r":2:14: is not UTF-8 text"),
    ],
)
def test_a_mistake_is_named_with_its_place(tmp_path: Path, old: str, new: str, said: str) -> None:
    with pytest.raises(LocalFault, match=said) as raised:
        read(tmp_path, TEXT.replace(old, new).encode("latin-1"))
    assert "s3cr3t" not in str(raised.value)
