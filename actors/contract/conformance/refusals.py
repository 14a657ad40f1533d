"""What to do about a refusal, by its code."""

from __future__ import annotations

from collections.abc import Mapping

from statecharts.messages.errors import Code

OF_REFUSALS: Mapping[str, str] = {
    Code.INVALID: "invalid: put right what the detail names.",
    Code.UNKNOWN_CARD: (
        "unknown-card: send a card that stands in cards of the open discard, spelt as there; none"
        " once another discard is open."
    ),
    Code.STALE: (
        "stale: publish a start at once, by a right clock: one that is more than 10 minutes old on"
        " arrival opens no turn."
    ),
    Code.NO_DECISION_TO_MAKE: (
        "no-decision-to-make: open no betting turn for a seat without chips."
    ),
    Code.FORBIDDEN_PUBLISHER: (
        "forbidden-publisher: publish with the user that may say this, and its name in the property"
        " user_id; or have the operator let it in (SEATWARDEN_PUBLISHERS)."
    ),
}
"""Where the finding `refused` tells of it."""
