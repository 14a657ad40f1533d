"""Different outputs have different ids, even if an engine reuses its own."""

from statecharts.messages.outputs import DecisionMade
from tests.support.timelines import DECISION_APPLIED, FREE_CHECK, ShardDriver, TimedEvent


def play_turn(driver: ShardDriver, at: int, subject: str) -> ShardDriver:
    return driver.send(
        TimedEvent("turn.started", at, FREE_CHECK, id="1", subject=subject),
        TimedEvent("turn.acted", at + 30, DECISION_APPLIED, id="2", subject=subject),
    )


def test_turn_id_reused_at_another_seat_after_eviction_and_with_a_new_journal() -> None:
    first = ShardDriver()
    for at, subject in ((0, "t1/4"), (40, "t1/5"), (9000, "t1/4")):
        play_turn(first, at, subject)
    second = play_turn(ShardDriver(), 9100, "t1/4")
    outputs, records = first.outputs + second.outputs, first.records + second.records
    assert sum(isinstance(output, DecisionMade) for output in outputs) == 4
    ids = [output.id() for output in outputs] + [record["id"] for record in records]
    assert len(set(ids)) == len(ids)


def test_simultaneous_refusals_of_events_with_the_same_id() -> None:
    invalid = {**FREE_CHECK, "stack": 0}
    starts = (TimedEvent("turn.started", 0, invalid, id="1", subject=f"t{n}/1") for n in (1, 2))
    first, second = ShardDriver().send(*starts).outputs
    assert first.id() != second.id()
