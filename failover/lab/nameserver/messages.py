"""Turns one DNS message into the lab name server's answer: parsing, TSIG (RFC 8945), queries, updates, and injected faults. No
sockets.

A "fence" is the TXT record in which failover identifies its leader. When an update's prerequisite fails, the result includes
the sent and the present fence, so that the lab can show that a former leader was rejected.
"""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rdataclass
import dns.rdatatype
import dns.rrset
import dns.tsig
import dns.update

from failover.lab.nameserver.content import ZoneContent
from failover.lab.nameserver.fast_path import plain_answer
from failover.lab.nameserver.faults import Faults

PREREQUISITE_FAILED = (dns.rcode.NXRRSET, dns.rcode.YXRRSET, dns.rcode.NXDOMAIN, dns.rcode.YXDOMAIN)
"""Answers to an update whose prerequisite does not hold (RFC 2136 section 3.2)."""

FENCE_LABEL = b"_failover-fence"


@dataclass(frozen=True, slots=True, kw_only=True)
class MessageResult:
    """The result of one message.

    * `wire`: the answer, None for none.
    * `content`: the zone's next version, if the message was a successful update.
    * `refused`: for a failed prerequisite, the answer code, the fence in the update, and the zone's present fence.
    """

    wire: bytes | None
    content: ZoneContent | None = None
    refused: tuple[str, str, str] | None = None


class _TsigFault(Exception):
    """An invalid signature. `error`: BADKEY, BADSIG or BADTIME."""

    def __init__(self, error: dns.rcode.Rcode) -> None:
        self.error = error
        super().__init__(dns.rcode.to_text(error))


class Responder:
    """Answers messages. Every known key may update every zone."""

    def __init__(self, keys: Mapping[dns.name.Name, dns.tsig.Key]) -> None:
        self._keys = dict(keys)

    def respond(
        self,
        wire: bytes,
        zones: Mapping[dns.name.Name, ZoneContent],
        faults: Faults,
        *,
        accepts_updates: bool,
        throttled: Callable[[], bool],
        max_size: int,
    ) -> MessageResult:
        """Answer one message. `throttled()` is called once for each update that would be applied."""
        if len(wire) < 12 or wire[2] & 0x80:
            return MessageResult(wire=None)  # too short to answer, or itself an answer
        if not faults.servfail and (plain := plain_answer(wire, zones, max_size=max_size)) is not None:
            return MessageResult(wire=plain)
        return self.respond_in_full(
            wire, zones, faults, accepts_updates=accepts_updates, throttled=throttled, max_size=max_size
        )

    def respond_in_full(
        self,
        wire: bytes,
        zones: Mapping[dns.name.Name, ZoneContent],
        faults: Faults,
        *,
        accepts_updates: bool,
        throttled: Callable[[], bool],
        max_size: int,
    ) -> MessageResult:
        """Answer any kind of message, with dnspython's parser."""
        try:
            message = self._parse(wire, faults)
        except _TsigFault as fault:
            return MessageResult(wire=_refuse_signature(wire, fault.error))
        except dns.exception.DNSException, ValueError, NotImplementedError:
            return MessageResult(wire=_header_only_answer(wire, dns.rcode.FORMERR))
        answer = dns.message.make_response(message, our_payload=1232)
        content: ZoneContent | None = None
        refused: tuple[str, str, str] | None = None
        if faults.servfail:
            answer.set_rcode(dns.rcode.SERVFAIL)
        elif message.opcode() == dns.opcode.QUERY:
            _answer_question(message, answer, zones)
        elif isinstance(message, dns.update.UpdateMessage):
            if faults.drop_updates > 0:
                faults.drop_updates -= 1
                return MessageResult(wire=None)
            rcode, content = _apply_update(message, zones, faults, accepts_updates, throttled)
            answer.set_rcode(rcode)
            if rcode in PREREQUISITE_FAILED:
                refused = (dns.rcode.to_text(rcode), *_fences(message, zones))
            if content is not None and faults.lose_answers > 0:
                faults.lose_answers -= 1
                return MessageResult(wire=None, content=content)
        else:
            answer.set_rcode(dns.rcode.NOTIMP)
        limit = min(max_size, message.payload if message.edns >= 0 else 512) if max_size < 65535 else 65535
        wire = answer.to_wire(max_size=limit, prefer_truncation=True)
        return MessageResult(wire=wire, content=content, refused=refused)

    def _parse(self, wire: bytes, faults: Faults) -> dns.message.Message:
        try:
            message = dns.message.from_wire(wire, keyring=self._keys)
        except dns.message.UnknownTSIGKey, dns.tsig.BadKey, dns.tsig.BadAlgorithm:
            raise _TsigFault(dns.rcode.BADKEY) from None
        except dns.tsig.BadSignature:
            raise _TsigFault(dns.rcode.BADSIG) from None
        except dns.tsig.BadTime:
            raise _TsigFault(dns.rcode.BADTIME) from None
        if message.tsig is not None:
            if faults.rejects_key:
                raise _TsigFault(dns.rcode.BADSIG)
            signed = message.tsig[0]
            if abs(signed.time_signed - (time.time() + faults.clock_offset_s)) > signed.fudge:
                raise _TsigFault(dns.rcode.BADTIME)
        return message


def _answer_question(
    message: dns.message.Message, answer: dns.message.Message, zones: Mapping[dns.name.Name, ZoneContent]
) -> None:
    if len(message.question) != 1:
        answer.set_rcode(dns.rcode.FORMERR)
        return
    question = message.question[0]
    content = _zone_of(question.name.canonicalize(), zones)
    transfer = question.rdtype in (dns.rdatatype.AXFR, dns.rdatatype.IXFR)
    if content is None or transfer or question.rdclass != dns.rdataclass.IN:
        answer.set_rcode(dns.rcode.REFUSED)
        return
    found = content.query(question.name.canonicalize(), question.rdtype)
    answer.set_rcode(found.rcode)
    answer.answer = list(found.answer)
    answer.authority = list(found.authority)
    if found.authoritative:
        answer.flags |= dns.flags.AA


def _zone_of(name: dns.name.Name, zones: Mapping[dns.name.Name, ZoneContent]) -> ZoneContent | None:
    """The closest zone above a name."""
    return max(
        (content for apex, content in zones.items() if name.is_subdomain(apex)),
        key=lambda content: len(content.apex),
        default=None,
    )


def _apply_update(
    message: dns.update.UpdateMessage,
    zones: Mapping[dns.name.Name, ZoneContent],
    faults: Faults,
    accepts_updates: bool,
    throttled: Callable[[], bool],
) -> tuple[dns.rcode.Rcode, ZoneContent | None]:
    if len(message.zone) != 1:
        return dns.rcode.FORMERR, None
    content = zones.get(message.zone[0].name.canonicalize())
    if content is None:
        return dns.rcode.NOTAUTH, None
    if not message.had_tsig or not accepts_updates or faults.refuse_updates:
        return dns.rcode.REFUSED, None
    if faults.refused_type in {dns.rdatatype.to_text(rrset.rdtype) for rrset in message.update}:
        return dns.rcode.REFUSED, None
    if throttled():
        return dns.rcode.SERVFAIL, None
    rcode, following = content.updated(message)
    if rcode != dns.rcode.NOERROR or faults.ignore_updates:
        return rcode, None
    return rcode, following


def _fences(message: dns.update.UpdateMessage, zones: Mapping[dns.name.Name, ZoneContent]) -> tuple[str, str]:
    """Texts of the fence in the update, and of the zone's present fence at that name; "" for none."""
    for rrset in message.update:
        if rrset.rdtype == dns.rdatatype.TXT and len(rrset) and rrset.name.labels[0] == FENCE_LABEL:
            name = rrset.name.canonicalize()
            content = _zone_of(name, zones)
            current = content.query(name, dns.rdatatype.TXT).answer if content is not None else ()
            return _txt_text(rrset), "".join(_txt_text(item) for item in current)
    return "", ""


def _txt_text(rrset: dns.rrset.RRset) -> str:
    return " | ".join(b"".join(item.strings).decode(errors="replace") for item in rrset)


def _header_only_answer(wire: bytes, rcode: dns.rcode.Rcode) -> bytes:
    """An answer that has only a header, with the query's id and opcode."""
    flags = (int.from_bytes(wire[2:4], "big") & 0x7900) | 0x8000 | int(rcode)
    return wire[:2] + flags.to_bytes(2, "big") + bytes(8)


def _refuse_signature(wire: bytes, error: dns.rcode.Rcode) -> bytes:
    """NOTAUTH with the TSIG error and an empty MAC: an answer to an unverified message is not signed (RFC 8945 section
    5.3.2).
    """
    message = dns.message.from_wire(wire, keyring=lambda _message, _name: False)
    assert message.tsig is not None
    name, signature = message.tsig.name, message.tsig[0]
    message.tsig = None
    answer = dns.message.make_response(message)
    answer.set_rcode(dns.rcode.NOTAUTH)
    other = int(time.time()).to_bytes(6, "big") if error == dns.rcode.BADTIME else b""
    answer.tsig = dns.rrset.from_rdata(name, 0, signature.replace(mac=b"", error=int(error), other=other))
    return answer.to_wire()
