"""Puts a person's journaled command into words."""

VERBS = {
    "pause": "paused automation",
    "resume": "resumed automation",
    "ack": "released the hold-down of",
    "cordon": "cordoned",
    "uncordon": "uncordoned",
    "policy-push": "pushed policy",
    "app-push": "pushed",
    "dns-release": "released the DNS name",
}


def command_sentence(actor: str, verb: str, target: str, reason: str) -> str:
    """`ada cordoned region/west: maintenance`."""
    target = target or ("every domain" if verb == "ack" else "")
    said = f"{actor} {VERBS.get(verb, verb)} {target}".rstrip()
    return f"{said}: {reason}" if reason else said
