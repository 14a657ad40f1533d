"""The messages that the page for backends shows fit their schemas, and are taken."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

from actors.contract.messages import BATCH, NAMES, OUTPUTS
from statecharts.messages.batches import Batch
from statecharts.messages.events import decode
from statecharts.messages.payloads import full_type
from tests.support.schemas import event_name, message_validator, strict_validator

PAGE = (Path(__file__).parents[3] / "deploy" / "clients" / "README.md").read_text("utf-8")
SHOWN: list[Any] = [
    found
    for block in re.findall(r"^```json\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    for found in [json.loads(block)]
]
OUT = {full_type(name): name for name in OUTPUTS}


def test_inputs_a_batch_and_an_output_are_shown() -> None:
    kinds = [
        "in" if event_name(one) else "batch" if isinstance(one, list) else "out" for one in SHOWN
    ]
    assert kinds.count("in") >= 4
    assert {"batch", "out"} <= {*kinds}


def test_what_is_shown_fits_and_is_taken() -> None:
    for one in SHOWN:
        body = json.dumps(one).encode()
        if isinstance(one, list):
            assert message_validator(BATCH).is_valid(one)
            batch = Batch(body)
            assert [batch.event(place).id for place in range(len(batch))]
        elif name := event_name(one):
            assert strict_validator(name).is_valid(one)
            assert decode(body).name == name
        else:
            assert strict_validator(OUT[one["type"]]).is_valid(one)


def test_every_message_stands_on_the_page() -> None:
    named = set(re.findall(r"`([a-z-]+(?:\.[a-z]+)?)`", PAGE))
    assert {*NAMES} <= named
