"""Explains YAML syntax errors by their likely cause, such as a tab or a missing quote. The parser only says what it expected."""

import re

import yaml

from failover.policy.marked import Source

LONE_SURROGATE_MESSAGE = "contains an incomplete Unicode character (a lone surrogate)"
VALUE_SHOWN_MAX = 40

_BREAK = re.compile("\r\n|[\n\r\x85\u2028\u2029]")
_CONFLICT = re.compile(r"^(<{7} |={7}$|>{7} )", re.MULTILINE)
_RESERVED = {
    "*": "an alias",
    "&": "an anchor",
    "!": "a tag",
    "%": "a directive",
    "@": "reserved",
    "`": "reserved",
}


def error_offset(error: yaml.MarkedYAMLError) -> int:
    """Returns the offset of the error, relative to where the parser started."""
    mark = error.problem_mark or error.context_mark
    return mark.index if mark is not None else 0


def explain_syntax_error(
    source: Source, base: int, error: yaml.MarkedYAMLError, *, quoting: bool = True
) -> tuple[int, str]:
    """Returns the offset and explanation of a syntax error.

    `base`: the offset at which the parser started. `quoting`: whether the message may quote values.
    """
    at = base + error_offset(error)
    conflict = _CONFLICT.search(source.text)
    if conflict is not None and conflict.start() <= at:
        return conflict.start(), "is not YAML: there is an unresolved merge conflict here"
    opened = base + error.context_mark.index if error.context_mark else at
    where, sentence = _cause(source, at, opened, str(error.context or ""), str(error.problem or ""))
    if not quoting:
        sentence = sentence.partition(': "')[0]
    return where, f"is not YAML: {sentence}"


def _cause(source: Source, at: int, opened: int, context: str, problem: str) -> tuple[int, str]:
    """Returns the offset and likely cause of an error. `opened` is the start of the construct that the parser could not finish."""
    if "quoted scalar" in context:
        return _explain_quoting_error(source.text, at, opened, problem)
    if "simple key" in context:
        return opened, "there is no colon after this key"
    if "alias" in context or "anchor" in context:
        at = opened
    return at, _describe_mistake(source, at, opened, context, problem)


def _describe_mistake(source: Source, at: int, opened: int, context: str, problem: str) -> str:
    text, (_, column), (began, _) = source.text, source.place(at), source.place(opened)
    here, before = text[at : at + 1], text[at - column + 1 : at]
    if here == "\t" and "cannot start" in problem:
        return "there is a tab here; YAML is indented by spaces"
    if text.startswith("```", at):
        return "there is a Markdown code fence (```) here; remove it"
    if here and here in _RESERVED and ("cannot start" in problem or "alphabetic" in problem):
        sentence = f"a string that begins with {here} ({_RESERVED[here]} in YAML) needs quotes"
        value = _value_at(text, at, inline="{" in before or "[" in before)
        return f'{sentence}: "{value}"' if len(value) <= VALUE_SHOWN_MAX and '"' not in value else sentence
    if "mapping values are not allowed" in problem:
        if ": " in before:
            return "there is a second colon in this line; a string with a colon needs quotes"
        return "unexpected key: a colon is missing in the line above, or the indentation differs"
    if here == ":" and ("node content" in problem or "unexpected ':'" in problem):
        return "a string that begins or ends with a colon needs quotes within [ ] and { }"
    if "node content" in problem:
        return "a value is missing here, or a [ or { above is not closed"
    if "flow" in context and text[opened : opened + 1] in ("[", "{"):
        return f"the {text[opened]} of line {began} is not closed, or a comma is missing before this position"
    if ("block" in context and "did not find expected" in problem) or "expected <block end>" in problem:
        if here in ("]", "}"):
            return f"this {here} has no matching opening bracket"
        if before.strip(" -"):
            return "there is more text after the end of a value; put all of it in quotes"
        return f"the indentation of this line does not fit the block that begins in line {began}"
    return " ".join(part for part in (context, problem) if part)


def _value_at(text: str, at: int, *, inline: bool) -> str:
    """Returns the unquoted value that starts at offset `at`. `inline` means inside [] or {}, where a comma or bracket ends it."""
    line = _BREAK.split(text[at : at + 200])[0].split(" #")[0]
    return (re.split(r"[],}]", line)[0] if inline else line).rstrip()


def _explain_quoting_error(text: str, at: int, opened: int, problem: str) -> tuple[int, str]:
    if "unknown escape" in problem:
        return at, r"a \ in double quotes begins an escape; write \\, or use single quotes"
    if "escape" in problem:
        half = re.match("[dD][89a-fA-F]", text[at : at + 2])
        return (
            at,
            LONE_SURROGATE_MESSAGE if half else "the character code in a backslash escape is out of range",
        )
    return opened, "the quote that begins here is not closed"
