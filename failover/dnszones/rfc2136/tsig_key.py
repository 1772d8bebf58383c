"""Reads TSIG keys from files in BIND's `key` syntax, as `tsig-keygen` writes them."""

import base64
import binascii
import re
from pathlib import Path

import dns.exception
import dns.name
import dns.tsig

from failover.model.errors import LocalFault
from failover.secret_files import read_private_file

ALGORITHMS = {
    "hmac-sha256": dns.tsig.HMAC_SHA256,
    "hmac-sha384": dns.tsig.HMAC_SHA384,
    "hmac-sha512": dns.tsig.HMAC_SHA512,
}
_COMMENT = re.compile(r'"[^"\n]*"|/\*.*?\*/|//[^\n]*|#[^\n]*', re.DOTALL)
_TOKEN = re.compile(r'\s*(?:"([^"\n]*)"|([{};])|([^\s"{};]+))')


def load_key(path: Path) -> dns.tsig.Key:
    """The one key of a file. Raises LocalFault, which never shows the secret."""
    try:
        text = read_private_file(path, "TSIG key").decode("ascii")
    except UnicodeDecodeError:
        raise LocalFault(f"{path}: this is not a TSIG key file: it contains non-ASCII characters") from None
    return parse_key(text, origin=str(path))


def parse_key(text: str, *, origin: str) -> dns.tsig.Key:
    """The key of `key "name" { algorithm hmac-sha256; secret "…"; };`. Raises LocalFault that names the text by
    `origin`.
    """
    tokens = _tokens(text, origin)
    if len(tokens) < 3 or tokens[0] != "key" or tokens[2] != "{":
        raise LocalFault(f'{origin}: expected `key "name" {{ algorithm …; secret "…"; }};`')
    try:
        end = tokens.index("}")
    except ValueError:
        raise LocalFault(f"{origin}: the key's closing brace is missing") from None
    if tokens[end + 1 :] not in ([], [";"]):
        raise LocalFault(f"{origin}: expected one key and nothing after it")
    settings: dict[str, str] = {}
    body = tokens[3:end]
    for place in range(0, len(body), 3):
        statement = body[place : place + 3]
        if len(statement) != 3 or statement[2] != ";" or statement[0] not in ("algorithm", "secret"):
            raise LocalFault(f"{origin}: a TSIG key may contain only `algorithm NAME;` and `secret STRING;`")
        if statement[0] in settings:
            raise LocalFault(f"{origin}: the TSIG key has the statement `{statement[0]}` twice")
        settings[statement[0]] = statement[1]
    if set(settings) != {"algorithm", "secret"}:
        missing = ({"algorithm", "secret"} - set(settings)).pop()
        raise LocalFault(f"{origin}: the TSIG key has no {missing} statement")
    return _key(tokens[1], settings["algorithm"], settings["secret"], origin)


def _key(name: str, algorithm: str, secret: str, origin: str) -> dns.tsig.Key:
    known = ALGORITHMS.get(algorithm.lower().rstrip("."))
    if known is None:
        raise LocalFault(
            f"{origin}: the algorithm {algorithm} is not supported; use one of {', '.join(ALGORITHMS)}"
        )
    try:
        raw = base64.b64decode(secret, validate=True)
    except binascii.Error, ValueError:
        raise LocalFault(f"{origin}: the secret is not base64") from None
    if len(raw) < 16:
        raise LocalFault(f"{origin}: the secret has {len(raw) * 8} bits, and needs at least 128")
    try:
        return dns.tsig.Key(dns.name.from_text(name), raw, known)
    except dns.exception.DNSException:
        raise LocalFault(f"{origin}: {name!r} cannot be the name of a key") from None


def _tokens(text: str, origin: str) -> list[str]:
    plain = _COMMENT.sub(lambda match: match[0] if match[0].startswith('"') else " ", text).rstrip()
    tokens: list[str] = []
    place = 0
    while place < len(plain):
        match = _TOKEN.match(plain, place)
        if match is None:
            raise LocalFault(f"{origin}: a string has no closing quote")
        tokens.append(next(group for group in match.groups() if group is not None))
        place = match.end()
    return tokens
