"""What a worker copies from its outputs to the audit stream."""

import pytest

from actors.contract.examples import OUTPUT_EXAMPLES
from actors.timeline import audit_messages
from actors.worker.outputs import output_message
from statecharts.messages.outputs import TableState
from tests.support.stories import to_record

# A reply to a query goes directly to its sender, and is no part of a commit's messages.
PUBLISHED = [name for name in OUTPUT_EXAMPLES if name != TableState.name]


@pytest.mark.parametrize("name", PUBLISHED)
def test_archiver_knows_every_output_in_the_audit_stream(name: str) -> None:
    messages = [output_message(output) for output in OUTPUT_EXAMPLES[name]]
    events = audit_messages.collect(messages, [])
    for event in events:
        to_record(event)  # An error here would be archived as an unreadable record.
    assert len(events) == (0 if name == "table.taken" else len(messages))
