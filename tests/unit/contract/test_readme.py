"""The JSON examples in the protocol reference are valid."""

import json
import re
from pathlib import Path
from typing import Any

from actors.contract.messages import BATCH, NAMES, OUTPUTS
from statecharts.messages.batches import Batch
from statecharts.messages.events import decode
from statecharts.messages.payloads import full_type
from tests.support.schemas import event_name, message_validator, strict_validator

GUIDE = (Path(__file__).parents[3] / "deploy/docs/protocol.md").read_text("utf-8")
EXAMPLES: list[Any] = [
    json.loads(block)
    for block in re.findall(r"^```json\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL)
]
OUTPUT_NAMES = {full_type(name): name for name in OUTPUTS}


def test_guide_shows_inputs_a_batch_and_an_output() -> None:
    kinds = [
        "in" if event_name(example) else "batch" if isinstance(example, list) else "out"
        for example in EXAMPLES
    ]
    assert kinds.count("in") >= 4
    assert {"batch", "out"} <= {*kinds}


def test_guide_examples_are_valid() -> None:
    for example in EXAMPLES:
        body = json.dumps(example).encode()
        if isinstance(example, list):
            assert message_validator(BATCH).is_valid(example)
            batch = Batch(body)
            assert [batch.event(index).id for index in range(len(batch))]
        elif name := event_name(example):
            assert strict_validator(name).is_valid(example)
            assert decode(body).name == name
        else:
            assert strict_validator(OUTPUT_NAMES[example["type"]]).is_valid(example)


def test_guide_mentions_every_message_type() -> None:
    mentioned = set(re.findall(r"`([a-z-]+(?:\.[a-z]+)?)`", GUIDE))
    assert {*NAMES} <= mentioned
