"""Notes have the JSON of the general codec, with which earlier releases write and read them."""

import json
from dataclasses import replace

import pytest

from failover.controller.leading.notes import Note, NoteWriter, read_note
from failover.controller.leading.peers import NO_PROOF
from failover.lab.virtual import START
from failover.model.backups import BackupState
from failover.model.bursts import BurstOrder
from failover.model.checks import Answer
from failover.model.codec import canonical_json, to_plain
from failover.model.expiry import Validity
from failover.model.ids import Subject
from failover.model.kept_connections import KeptCount
from failover.model.observation import REPORT_FIELDS, Observation, Outcome, Signal, VantageReport
from failover.model.store_space import Space

PROBE = Observation(
    vantage="v",
    boot_id="b",
    sequence=0,
    subject=Subject(cluster="east"),
    signal=Signal.DATA_PLANE,
    outcome=Outcome.OK,
    age_s=0.0,
    started_age_s=0.25,
)
RESULTS = (
    PROBE,
    replace(PROBE, sequence=1, signal=Signal.BY_NAME, leads_to=("east",), answer_ttl_s=5),
    replace(PROBE, sequence=2, signal=Signal.BY_NAME, kept=KeptCount(id="drill", failed=1)),
    replace(
        PROBE,
        sequence=3,
        signal=Signal.CHECK,
        answer=Answer.PASSED,
        validity=Validity(not_before=1, not_after=2),
    ),
    replace(PROBE, sequence=4, signal=Signal.CHECK, burst=6, detail='"Zürich"'),
    replace(PROBE, sequence=5, signal=Signal.CHECK, recheck=True),
)
REPORT = VantageReport(vantage="v", boot_id="one", sequence=7, generation="g")
NOTE = Note(
    holder="one",
    turn=7,
    heard=(("two", 6),),
    acting=True,
    vantages=2,
    clusters=3,
    report=REPORT,
    lacks=(NO_PROOF,),
    volume=Space(used_bytes=1, size_bytes=2),
    backups=BackupState(due_at=START),
    bursts=BurstOrder(targets=(("east", "shop", "D"),)),
)


def note_with(*results: Observation) -> Note:
    return replace(NOTE, report=REPORT.with_observations(results))


def test_each_note_has_the_results_at_their_present_age() -> None:
    writer = NoteWriter()
    writer.keep(replace(PROBE, boot_id="too old"), 6.0)
    for one in RESULTS:
        writer.keep(one, 10.0)
    for age_s in (0.5, 2.0):
        text, expected = (
            writer.text_of(NOTE, 10 + age_s),
            note_with(*(one.older_by(age_s) for one in RESULTS)),
        )
        assert json.loads(text) == to_plain(expected)
        assert read_note(text, frozenset())[0] == expected
        assert [getattr(expected.report, field)[0].sequence for field in REPORT_FIELDS] == list(range(6))


def test_a_result_that_notes_repeat_is_taken_once() -> None:
    _, taken = read_note(canonical_json(note_with(*RESULTS[:2])), frozenset())
    later = canonical_json(note_with(*RESULTS[1:3]))
    assert read_note(later, taken) == (note_with(RESULTS[2]), {("b", 1), ("b", 2)})


def test_the_fields_of_a_later_release_are_skipped() -> None:
    data = to_plain(note_with(PROBE))
    data["new"] = data["report"]["observations"][0]["new"] = [1]
    assert read_note(json.dumps(data), frozenset())[0] == note_with(PROBE)


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"report": {"checks": "damaged"}}'])
def test_a_damaged_note_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="damaged note"):
        read_note(text, frozenset())
