"""What is told beside an answer: whose rule it was, and which connections he had."""

from __future__ import annotations

from actors.console.beside import is_published, sessions, whose
from actors.console.turns import NOTHING, UNTELLABLE, told
from actors.policy import DEFAULT, bundled
from tests.support import histories as stories
from tests.support.console import NIGHT, record_of

PUBLISHED = (DEFAULT, bundled().by_name[DEFAULT].digest)
GATEWAY = "/gateways/eu-1"
OTHER = {"player_id": "p9", "session_id": "s-77"}
LOST = stories.Told("player.disconnected", 7, stories.SESSION, source=GATEWAY)


def test_only_the_published_policy_is_called_so() -> None:
    assert whose(*PUBLISHED, "text", "I.ii.B") == "The published policy says so (I.ii.B)."
    assert whose(*PUBLISHED, "ours") == "Our reading: the published policy leaves it open."
    for basis in ("text", "ours"):
        assert whose("night", "d1", basis, "I.ii.B") == "A rule of the policy night."
    # A room's own file may have the same name.
    assert not is_published(DEFAULT, "d1")
    assert whose(DEFAULT, "d1", "text", "I.ii.B") == f"A rule of the policy {DEFAULT}."


def test_a_record_tells_whose_rule_it_was() -> None:
    usual = told(record_of(*stories.FOLDED))
    assert (usual["whose"], usual["is_published"]) == (
        "The published policy says so (I.ii.B).", True,
    )  # fmt: skip
    own = told(record_of(*stories.FOLDED, policy=NIGHT))
    assert (own["whose"], own["is_published"]) == ("A rule of the policy night.", False)


def test_his_connections_are_listed_by_their_ids_where_they_are_known() -> None:
    data = record_of(*stories.FOLDED)
    [one] = sessions(data)
    assert (one["name"], one["status"]) == ("s-31", "live")
    assert one["since"] == "2026-03-01T20:14:50.000000Z"


def test_a_record_of_a_newer_version_is_told_without_words() -> None:
    data = record_of(*stories.FOLDED)
    del data["policy"]
    for entry in data["entries"]:
        entry.pop("deadline", None)
    found = told(data)
    assert found["answer"] == UNTELLABLE
    assert found["sessions"] == NOTHING["sessions"] == []
