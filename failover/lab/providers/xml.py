"""Parse and write the XML of the Route 53 API, for the Route 53 fake."""

from collections.abc import Mapping
from typing import Any
from xml.etree import ElementTree
from xml.sax.saxutils import escape

_INTEGER_TAGS = frozenset(
    {
        *("TTL", "Weight", "Bias", "Port", "RequestInterval", "FailureThreshold", "HealthThreshold"),
        "HealthCheckVersion",
    }
)
_BOOLEAN_TAGS = frozenset(
    {"EvaluateTargetHealth", "MultiValueAnswer", "Inverted", "Disabled", "EnableSNI", "MeasureLatency"}
)
_ITEM_OF_LIST = {
    "ResourceRecords": "ResourceRecord",
    "ChildHealthChecks": "ChildHealthCheck",
    "Regions": "Region",
    "ResetElements": "ResettableElementName",
    "VPCs": "VPC",
}


def parse(body: bytes) -> ElementTree.Element:
    """Parse a request, without namespaces. Raises ElementTree.ParseError."""
    root = ElementTree.fromstring(body)  # noqa: S314 - only this machine's own clients reach the stand-in
    for node in root.iter():
        node.tag = node.tag.rpartition("}")[2]
    return root


def element(name: str, text: object = None, **children: object) -> str:
    """Write an element with a text, or with children in the given order."""
    inner = "".join(element(key, value) for key, value in children.items())
    return f"<{name}>{inner or escape(str('' if text is None else text))}</{name}>"


def from_xml(node: ElementTree.Element) -> Any:
    """The value of an element in boto3's format. Raises ValueError for an invalid number."""
    if node.tag in _ITEM_OF_LIST:
        return [from_xml(child) for child in node]
    if len(node):
        return {child.tag: from_xml(child) for child in node}
    text = node.text or ""
    return int(text) if node.tag in _INTEGER_TAGS else text == "true" if node.tag in _BOOLEAN_TAGS else text


def to_xml(name: str, value: Any) -> str:
    """Write a value in boto3's shape as an element."""
    if isinstance(value, Mapping):
        return f"<{name}>{''.join(to_xml(key, item) for key, item in value.items())}</{name}>"
    if name in _ITEM_OF_LIST:
        return f"<{name}>{''.join(to_xml(_ITEM_OF_LIST[name], item) for item in value)}</{name}>"
    return element(name, str(value).lower() if isinstance(value, bool) else value)


def error_body(code: str, sentence: str) -> str:
    """Write an error answer."""
    return (
        '<?xml version="1.0"?><ErrorResponse xmlns="https://route53.amazonaws.com/doc/2013-04-01/">'
        f"{element('Error', Type='Sender', Code=code, Message=sentence)}<RequestId>lab</RequestId></ErrorResponse>"
    )
