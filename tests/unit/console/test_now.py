"""What the page `now` tells of players and decisions: on the embedded broker."""

from __future__ import annotations

from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT
from tests.support.workers import a_house, settle
from tests.unit.console.asking import shown
from tests.unit.console.now import at_rest, in_state


async def test_a_player_who_is_lost_is_shown_with_what_will_be_decided() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.lose()
        await house.pass_time(21)
        told = await page.now_when(in_state("buffer"))
        [seat] = told["seats"]
        assert seat == {
            "table_id": "t1", "seat": 1, "player_id": "p1", "hand_id": "h1", "turn_id": "u1",
            "policy": "adda52", "since": "2026-03-01T12:00:00.000000Z", "state": "buffer",
            "connected": False,
            "until": "2026-03-01T12:00:23.000000Z", "paused": False, "pot_big_blinds": "1.5",
            "to_call": "100", "shard": 0, "held": False,
            "next": {
                "at": "2026-03-01T12:00:38.000000Z", "action": "fold", "rule": "grace-expired",
                "sentence": seat["next"]["sentence"], "basis": "text",
                "whose": "The published policy says so.",
            },
        }  # fmt: skip
        assert "still away" in seat["next"]["sentence"]
        assert told["workers"] == 1
        assert told["shards"] == [
            {
                "shard": 0, "slots": "0-255", "owner": "worker",
                "since": "2026-03-01T12:00:00.000000Z", "backlog": 0,
                "lag_seconds": told["shards"][0]["lag_seconds"], "problem": None,
            }
        ]  # fmt: skip
        assert told["shards"][0]["lag_seconds"] <= 2
        await house.pass_time(18)
        told = await page.now_when(in_state("auto_action"))
        assert told["seats"] == []
        [decision] = house.of_type("decision.made")
        foretold = seat["next"]
        assert (decision["deadline"], decision["rule"]) == (foretold["at"], foretold["rule"])


async def test_decisions_are_counted_by_rule_and_minute() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.lose()
        await house.pass_time(40)
        told = await page.now_when(lambda now: at_rest(now) and now["decisions"]["total"])
        decisions = told["decisions"]
        assert decisions["by_rule"] == {"grace-expired": 1}
        assert decisions["late"] == 0
        assert 0 <= decisions["worst_late_ms"] <= 60
        assert len(decisions["minutes"]) == 60
        assert decisions["minutes"][-1] == {
            "at": "2026-03-01T12:00:00.000000Z", "by_rule": {"grace-expired": 1},
        }  # fmt: skip
        assert decisions["since"] == "2026-03-01T11:00:40.000000Z"


async def test_a_decided_turn_has_two_records_and_each_line_is_counted_once() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.lose()
        await house.pass_time(40)
        await page.now_when(lambda now: at_rest(now) and now["decisions"]["total"])
        lines = ("turn-begins", "presence-noted:acting:player.disconnected",
                 "away-money-in-pot:acting", "grace-begins", "grace-over")  # fmt: skip
        once = {line: {"taken": 1, "late": 0} for line in lines}
        assert page.view.chart()["lines"] == once
        played = {"hand_id": "h1", "turn_id": "u1", "by": "decision", "action": "fold"}
        await house.publish("turn.acted", played)
        await house.pass_time(1)
        await page.now_when(in_state("idle"))
        both = {**once, "decision-played": {"taken": 1, "late": 0}}
        for _ in range(2):
            await settle()
            assert page.view.chart()["lines"] == both
            # What a successor publishes again changes nothing.
            connection = await MemoryTransport(house.broker).connect()
            for message in house.broker.messages(AUDIT):
                await connection.publish(message)
            await connection.close()


async def test_what_was_done_too_late_is_told() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.pass_time(1)
        await house.stop()
        house.clock.advance(30_000_000)
        house.restart()
        await house.worker.ready.wait()
        await house.pass_time(30)
        told = await page.now_when(lambda now: not now["reading"] and now["decisions"]["total"])
        decision = house.of_type("decision.made")[0]
        assert told["decisions"]["worst_late_ms"] == decision["late_ms"]


async def test_a_storm_is_told() -> None:
    async with a_house() as house, shown(house) as page:
        for number in range(1, 41):
            subject, player = f"t{number}/1", f"p{number}"
            await house.turn(f"u{number}", subject, player_id=player)
        for number in range(1, 31):
            word = {"player_id": f"p{number}", "session_id": "s"}
            await house.publish("player.disconnected", word, subject=f"t{number}/1")
        await house.pass_time(2)
        storms = house.of_type("connection.storm")
        told = await page.now_when(lambda now: at_rest(now) and now["storms"])
        assert {(one["lost"], one["open_turns"], one["gateway"]) for one in told["storms"]} == {
            (one["lost"], one["open_turns"], one["gateway"]) for one in storms
        }
        first = told["storms"][0]
        assert (first["policy"], first["shard"]) == ("adda52", 0)


async def test_the_soonest_come_first_and_200_at_the_most_are_named() -> None:
    async with a_house() as house, shown(house) as page:
        for number in range(1, 206):
            subject = f"t{number}/1"
            await house.turn(f"u{number}", subject, turn_seconds=1 + number % 7, connected=False)
        await house.pass_time(8.5)
        told = await page.now_when(lambda now: at_rest(now) and len(now["seats"]) == 200)
        assert told["seats_left_out"] == 5
        until = [one["until"] for one in told["seats"]]
        assert until == sorted(until)
        seats = (await page.browser.get("/api/seats?state=disconnection_grace&limit=3")).json
        assert len(seats["seats"]) == 3
        assert seats["total"] == told["states"]["disconnection_grace"]


async def test_an_idle_seat_is_told_without_what_it_has_not() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1"})
        await house.pass_time(1)
        await page.now_when(in_state("idle"))
        [seat] = (await page.browser.get("/api/seats?state=idle")).json["seats"]
        assert (seat["table_id"], seat["seat"], seat["state"]) == ("t1", 1, "idle")
        names = ("player_id", "turn_id", "until", "next", "connected", "to_call")
        assert [seat[name] for name in names] == [None] * len(names)


async def test_a_paused_seat_is_told_as_such() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn()
        await house.pass_time(1)
        await house.publish("table.paused", {}, subject="t1")
        await house.pass_time(1)
        await page.now_when(in_state("acting"))
        seat = await page.seat_when("acting", lambda one: one["paused"])
        assert (seat["until"], seat["next"]) == (None, None)


async def test_who_is_lost_in_his_time_comes_after_those_whose_time_is_over() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn("u1", "t1/1", player_id="q1", turn_seconds=60, connected=False)
        await house.turn("u2", "t2/1", player_id="q2", turn_seconds=30, connected=False)
        await house.turn("u3", "t3/1", player_id="q3", turn_seconds=1, connected=False)
        await house.turn("u4", "t4/1", player_id="q4", turn_seconds=60)
        await house.turn("u5", "t5/1", player_id="q5", turn_seconds=1, connected=False)
        await house.pass_time(2)
        await house.publish("table.paused", {}, subject="t5")
        await house.pass_time(1)
        told = await page.now_when(lambda now: at_rest(now) and len(now["seats"]) == 4)
        assert [one["turn_id"] for one in told["seats"]] == ["u3", "u2", "u1", "u5"]
        assert [one["connected"] for one in told["seats"]] == [False] * 4
        assert (told["behind"], told["letters"]) == (0, 0)
        word = {"player_id": "q1", "session_id": "s"}
        await house.publish("player.connected", word, subject="t1/1")
        await house.pass_time(1)
        told = await page.now_when(lambda now: len(now["seats"]) == 3)
        assert "u1" not in [one["turn_id"] for one in told["seats"]]


EVIL = "<img src=x onerror=alert(1)>"


async def test_what_others_have_chosen_comes_as_json_and_nothing_else() -> None:
    async with a_house() as house, shown(house) as page:
        await house.turn(EVIL, "t1/1", player_id=EVIL, hand_id=EVIL, connected=False)
        await house.pass_time(21)
        await page.now_when(in_state("buffer"))
        for path in ("/api/now", "/api/seats?state=buffer", "/api/chart"):
            answer = await page.browser.get(path)
            assert answer.headers["content-type"] == "application/json"
            assert answer.headers["x-content-type-options"] == "nosniff"
        [seat] = (await page.browser.get("/api/now")).json["seats"]
        assert [seat[name] for name in ("turn_id", "player_id", "hand_id")] == [EVIL] * 3
