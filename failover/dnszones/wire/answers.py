"""Interprets DNS answers: finds the records in them, and translates failures into our errors with advice.

A partial, odd or foreign answer is an error, and never means "no records" (I19).
"""

from collections.abc import Collection
from dataclasses import dataclass

import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdataclass
import dns.rdatatype
import dns.rrset
import dns.tsig

from failover.dnszones.wire.tcp import BadDnsAnswer, NoDnsAnswer, NotSent
from failover.model.errors import LocalFault, OutcomeUnknown, Rejected, TargetError, Unavailable

WireError = NotSent | NoDnsAnswer | BadDnsAnswer | dns.tsig.PeerError
WIRE_ERRORS = (NotSent, NoDnsAnswer, BadDnsAnswer, dns.tsig.PeerError)

PRECONDITION_RCODES = frozenset(
    {dns.rcode.NXRRSET, dns.rcode.YXRRSET, dns.rcode.YXDOMAIN, dns.rcode.NXDOMAIN}
)
"""RFC 2136 section 3.2: a prerequisite did not hold, and nothing was changed."""

_KEY_RCODES = frozenset({dns.rcode.NOTAUTH, dns.rcode.REFUSED, dns.rcode.FORMERR})


@dataclass(frozen=True, slots=True, kw_only=True)
class RRsetAnswer:
    """The RRset of one name and type, or None if the server proved that there is none. `alias`: a CNAME at this name."""

    rrset: dns.rrset.RRset | None
    alias: dns.rrset.RRset | None = None

    @property
    def keys(self) -> tuple[tuple[dns.name.Name, dns.rdatatype.RdataType], ...]:
        """The (name, type) pairs of `rrset` and `alias`, where present."""
        return tuple(_key(rrset) for rrset in (self.rrset, self.alias) if rrset is not None)

    def only(self, own: Collection[tuple[dns.name.Name, dns.rdatatype.RdataType]]) -> RRsetAnswer:
        """Returns a copy with only the RRsets whose (name, type) is in `own`."""
        rrset, alias = (
            one if one is not None and _key(one) in own else None for one in (self.rrset, self.alias)
        )
        return RRsetAnswer(rrset=rrset, alias=alias)


def _key(rrset: dns.rrset.RRset) -> tuple[dns.name.Name, dns.rdatatype.RdataType]:
    return rrset.name.canonicalize(), rrset.rdtype


def parse_rrset_answer(
    answer: dns.message.Message,
    name: dns.name.Name,
    kind: dns.rdatatype.RdataType,
    apex: dns.name.Name,
    *,
    target: str,
) -> RRsetAnswer:
    """The records in the answer to a question for `name` and `kind`. Raises Unavailable or Rejected if it is unclear."""
    what = f"{target}: {name} {dns.rdatatype.to_text(kind)}"
    rcode = answer.rcode()
    if rcode not in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN):
        raise refused_read(rcode, what=what, target=target)
    if answer.flags & dns.flags.TC:
        raise Unavailable(f"{what}: the answer is truncated", target=target)
    if not answer.flags & dns.flags.AA:
        raise Rejected(
            f"{what}: the server is not authoritative for this DNS name (no AA flag). `primary` must name the "
            "zone's primary server, and the DNS name must not be delegated to another zone",
            target=target,
        )
    alias = answer.get_rrset(answer.answer, name, dns.rdataclass.IN, dns.rdatatype.CNAME)
    rrset = answer.get_rrset(answer.answer, name, dns.rdataclass.IN, kind)
    if rrset is not None and rcode == dns.rcode.NOERROR and len(rrset) > 0:
        return RRsetAnswer(rrset=rrset, alias=alias if kind != dns.rdatatype.CNAME else None)
    if alias is not None:
        return RRsetAnswer(rrset=None, alias=alias)
    if answer.answer:
        raise Unavailable(f"{what}: the answer contains only records that were not asked for", target=target)
    proof = next((item for item in answer.authority if item.rdtype == dns.rdatatype.SOA), None)
    if proof is None:
        raise Unavailable(
            f"{what}: cannot tell whether records exist, because the server's answer is empty and lacks the zone's SOA",
            target=target,
        )
    if proof.name != apex:
        raise Rejected(f"{what}: the name belongs to the zone {proof.name}, not to {apex}", target=target)
    return RRsetAnswer(rrset=None)


def refused_read(rcode: dns.rcode.Rcode, *, what: str, target: str) -> TargetError:
    """The error for a response code to a question."""
    text = dns.rcode.to_text(rcode)
    if rcode == dns.rcode.REFUSED:
        return Rejected(
            f"{what}: the server answers REFUSED: it does not serve the zone, or does "
            "not allow failover's TSIG key or source address",
            target=target,
        )
    if rcode in (dns.rcode.NOTAUTH, dns.rcode.NOTIMP, dns.rcode.FORMERR):
        return Rejected(f"{what}: the server answers {text}", target=target)
    return Unavailable(f"{what}: the server answers {text}", target=target)


def refused_update(rcode: dns.rcode.Rcode, *, zone: str, apex: str, key: str) -> TargetError:
    """The error for a signed response code to an update. Codes about prerequisites are handled by the caller."""
    if rcode == dns.rcode.NOTAUTH:
        return Rejected(
            f"zone {zone}: the configured server is not the primary for {apex} (NOTAUTH); check `apex` and `primary`",
            target=zone,
        )
    if rcode == dns.rcode.NOTZONE:
        return Rejected(f"zone {zone}: a DNS name in the change lies outside {apex} (NOTZONE)", target=zone)
    if rcode == dns.rcode.REFUSED:
        return Rejected(
            f"zone {zone}: the primary refuses updates of these names by the key {key} (REFUSED); its allow-update or "
            "update-policy must grant A, AAAA, CNAME and the TXT of _failover-fence",
            target=zone,
        )
    if rcode in (dns.rcode.FORMERR, dns.rcode.NOTIMP):
        return Rejected(
            f"zone {zone}: the primary does not understand updates ({dns.rcode.to_text(rcode)})", target=zone
        )
    # Also for SERVFAIL. RFC 2136 says that nothing was changed, but a primary that forwards updates to a hidden primary
    # answers SERVFAIL as well when it only missed that one's answer.
    return OutcomeUnknown(
        f"zone {zone}: the primary answers {dns.rcode.to_text(rcode)} to an update, so "
        "the outcome is unknown: the update may have been made",
        target=zone,
    )


def translate(error: WireError, *, target: str, key: str, sent_changes: bool) -> TargetError:
    """Our error for a failed exchange. `sent_changes`: the message was an update."""
    if isinstance(error, dns.tsig.PeerError):
        return _key_fault(error, target=target, key=key)
    if isinstance(error, NotSent):
        return Unavailable(f"{target} cannot be reached: {error}", target=target)
    if isinstance(error, BadDnsAnswer):
        unsigned = not isinstance(error.cause, dns.tsig.BadSignature | dns.tsig.BadTime | dns.tsig.BadKey)
        if unsigned and error.rcode in _KEY_RCODES:
            return LocalFault(
                f"{target} answers {dns.rcode.to_text(error.rcode)} without a TSIG signature. Check that this name "
                f"server serves the zone, that it has the key {key} with the same secret, and that its clock and "
                "this machine's are right; PowerDNS gives the reason in its log",
                target=target,
            )
        if isinstance(error.cause, dns.tsig.BadTime) and not sent_changes:
            return LocalFault(
                f"{target}: the time in the name server's TSIG signature is too far from this machine's clock; check both clocks",
                target=target,
            )
    if sent_changes:
        return OutcomeUnknown(
            f"{target}: a DNS update got no usable answer, so the outcome is "
            f"unknown and the update may have been made: {error}",
            target=target,
        )
    return Unavailable(f"{target} gave no usable answer: {error}", target=target)


def _key_fault(error: dns.tsig.PeerError, *, target: str, key: str) -> TargetError:
    """The error for a refused signature. Servers verify it before they act, so nothing was changed."""
    if isinstance(error, dns.tsig.PeerBadKey):
        return LocalFault(
            f"{target} does not know the TSIG key {key} (BADKEY); check the key's name and algorithm",
            target=target,
        )
    if isinstance(error, dns.tsig.PeerBadSignature):
        return LocalFault(f"{target} has a different secret for the TSIG key {key} (BADSIG)", target=target)
    if isinstance(error, dns.tsig.PeerBadTime):
        return LocalFault(
            f"{target} says that this machine's clock is more than 5 minutes wrong (BADTIME); set both clocks by NTP",
            target=target,
        )
    return LocalFault(f"{target} refuses the signature of the TSIG key {key}: {error}", target=target)
