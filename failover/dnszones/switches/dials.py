"""Plans changes of traffic dials, and tracks each dial's original value (baseline) for the failback.

A dial is the percentage of traffic that a target of a global load balancer (`position`) accepts, as in AWS Global Accelerator.
For example, the owner set `east` to 80. failover sets 0 in an outage and 10 early in the failback, and remembers 80 throughout.
"""

from dataclasses import replace

from failover.dnszones.switches.port import BalancerTarget, Dial, TargetBaselines
from failover.model.members import BaselineWeight, Weight
from failover.model.records import RecordSet


def baseline_dial(value: str, position: BalancerTarget, remembered: TargetBaselines) -> BaselineWeight | None:
    """Returns the baseline of the cluster `value` if failover has changed its dial, else None. A setting that failover did not
    write becomes the new baseline.
    """
    dial = next((one for one in remembered.dials if one.key == position.key), None)
    if dial is None or position.dial is None or not position.weight:
        return None
    if position.dial == dial.baseline and position.key in remembered.pending:
        return None
    if position.dial != dial.baseline and position.dial in dial.written:
        return BaselineWeight(value=value, weight=dial.baseline)
    return BaselineWeight(value=value, weight=position.dial, overwritten=True)


def planned_dials(
    after: RecordSet, positions: dict[str, BalancerTarget], old: TargetBaselines
) -> tuple[TargetBaselines, TargetBaselines, dict[str, Weight]]:
    """Returns the baselines to save during and after a change, and the traffic dials to set, increases first."""
    during = {one.key: one for one in old.dials}
    ended, rises, states = dict(during), dict[str, Weight](), dict[str, Weight]()
    own = {one.value: positions[one.value] for one in after.members if not one.foreign}
    for value, position in own.items():
        key, now, wanted = position.key, position.dial or 0, after.weight_of(value)
        if not position.weight:
            continue
        if wanted != now:
            states[key], rises[key] = wanted, wanted - now
        may_land = during[key].written if key in during and key in old.pending else ()
        dial = Dial(key=key, baseline=after.baseline_weight(value), written=(wanted,))
        if key in states or wanted != dial.baseline:
            during[key] = replace(dial, written=tuple(sorted({*may_land, now, wanted})))
        if any(one.value == value and not one.overwritten for one in after.resting):
            ended[key] = dial
        elif all(one.value != value for one in after.resting):
            ended.pop(key, None)
    settled = {one.key for one in own.values()}
    return (
        TargetBaselines(dials=tuple(during.values()), pending=tuple(sorted({*old.pending, *states}))),
        TargetBaselines(
            dials=tuple(ended.values()), pending=tuple(one for one in old.pending if one not in settled)
        ),
        {key: states[key] for key in sorted(states, key=rises.__getitem__, reverse=True)},
    )
