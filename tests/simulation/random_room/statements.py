"""Check each sentence of a reply against what really happened in a random room.

A sentence that has no check here counts as untrue, so that a new one cannot go unchecked.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from tests.simulation.random_room.history import (
    PING_SECONDS,
    POLL_SECONDS,
    TURN_SECONDS,
    History,
    Step,
    Turn,
    overlaps,
)

ROUNDING = 1.1
"""A reply drops the fraction of a time's second."""
NOTICE_SECONDS = 3
"""How long a gateway needs to notice that a socket has died."""
RETURN_STOP_SECONDS = 15
"""The time to reconnect that `deploy/docs/failures.md` promises after a failure."""
MEMORY_SECONDS = 310
"""How long after a gateway's failure its players' turns stay free, by the same page."""
_PLACEHOLDERS = {
    "TIME": r"(\d\d:\d\d:\d\d)",
    "SECONDS": r"(?:less than )?([\d.]+) s",
    "ACTION": r"\((\w+)\)",
}
_CHECKS = []


def find_untrue(reply, history, step, turn) -> Iterator[str]:
    """Yield the sentences of a reply that are not true of its turn."""
    truth = Truth(history, step, turn)
    sentences = re.split(r"(?<=\.) (?=[A-Z])", reply) if reply else []
    for sentence in sentences:
        if not truth.confirms(sentence.removesuffix(".")):
            yield sentence
    if "You had" in reply and " to act" in reply and turn.end:
        # The time to act, the wait and the stops must add up to the turn's length.
        parts = re.findall(r"(?:You had|another|clock for|delay of) ([\d.]+) s", reply)
        if abs(sum(map(float, parts)) - (turn.end - turn.start)) > 0.5:
            yield f"the durations of a turn of {turn.end - turn.start:.1f} s"


def checks(pattern):
    """Register a method for the sentences that match a pattern. It gets their values."""
    for name, expression in _PLACEHOLDERS.items():
        pattern = pattern.replace(name, expression)

    def register(method):
        _CHECKS.append((re.compile(pattern), method))
        return method

    return register


def is_at(stated, time, early=0, late=0):
    """Return whether a stated time is a true one, or at most a little earlier or later."""
    return time is not None and time - ROUNDING - early <= stated <= time + 0.1 + late


@dataclass
class Truth:
    history: History
    step: Step
    turn: Turn

    def confirms(self, sentence):
        for pattern, method in _CHECKS:
            if match := pattern.fullmatch(sentence):
                return method(self, *map(self._read_value, match.groups()))
        return False

    def _read_value(self, text):
        if text is None or text.isalpha():
            return text
        if ":" not in text:
            return float(text)
        hours, minutes, seconds = map(int, text.split(":"))
        return (3600 * hours + 60 * minutes + seconds - self.history.opened_at + 1) % 86400 - 1

    @property
    def _player(self):
        return self.step.player

    @property
    def _end(self):
        """When the turn ended. If its engine never ended it, the latest that the service can."""
        return self.turn.end or self.turn.start + 700

    def _was_disrupted(self, since, until):
        return overlaps(self.history.disruptions, since, until)

    # -- The turn and its outcome

    @checks(r"Your turn in hand \w+ started at TIME UTC on [\d-]+")
    def started(self, time):
        return is_at(time, self.turn.start)

    @checks(
        "You had SECONDS to act, and (?:we waited another [\\d.]+ s, until|your turn ended at) TIME"
    )
    def ran_out(self, seconds, time):
        is_abandoned = self.turn.end is None
        return seconds == TURN_SECONDS and (is_abandoned or is_at(time, self.turn.end))

    @checks(r".*(?:time ran out|all the time)?.*(folded|checked) ?(?:automatically)?")
    def was_decided(self, verb):
        # By `explain.md`, only a step shows that a check was repeated without a restart.
        is_unseen = verb == "checked" and self.history.hides_repeats
        stands = self.step.saved is self.turn or is_unseen
        return stands and (self.turn.by, f"{self.turn.action}ed") == ("decision", verb)

    @checks("Your time ran out|You were facing a bet when your time ran out")
    def timed_out(self):
        return self.turn.by == "decision"

    @checks(r"The automatic action was \w+, but we have no record that the game applied it")
    def was_not_applied(self):
        return self.turn.end is None

    @checks("The game applied your action ACTION at TIME")
    def was_played(self, action, time):
        return ended_as(self.turn, "player", action, time) and self.step.saved is self.turn

    @checks("The game acted for you ACTION at TIME")
    def fell_back(self, action, time):
        return ended_as(self.turn, "fallback", action, time)

    @checks("Our disconnection rules could not be applied to this turn")
    def had_no_decision(self):
        return self.turn.by == "fallback"

    # -- Restarts

    @checks("The game was restarted on our side(?:, and cancelled this turn)?")
    @checks("The game cancelled this turn")
    def was_abandoned(self):
        is_interrupted = overlaps(self.history.restarts, self.turn.start, self._end + 1)
        return is_interrupted and self.step.saved is not self.turn

    @checks("An automatic action was recorded for this turn, but it did not stand")
    def was_decided_in_vain(self):
        return self.turn.by != "player" and self.turn is not self.step.last_turn

    @checks("Your action ACTION was recorded at TIME, but did not stand")
    def was_played_in_vain(self, action, time):
        return ended_as(self.turn, "player", action, time) and self.turn is not self.step.last_turn

    @checks("It was played again in place of an earlier turn, which did not stand")
    def is_repeat(self):
        return self.turn is not self.step.earlier_turns[0]

    @checks("Your action ACTION at TIME therefore did not count")
    def was_played_before(self, action, time):
        earlier = [turn for turn in self.step.earlier_turns if turn.start < self.turn.start]
        return any(ended_as(turn, "player", action, time) for turn in earlier)

    @checks("The turn was played again from TIME, and the game applied your action ACTION at TIME")
    def was_played_again(self, start, action, time):
        return self._was_repeated(start, "player", action, time)

    @checks(
        "The turn was played again from TIME, and the automatic action ACTION was taken at TIME.*"
    )
    def was_decided_again(self, start, action, time):
        return self._was_repeated(start, "decision", action, time)

    def _was_repeated(self, start, by, action, time):
        last = self.step.last_turn
        if self.history.sends_steps:
            # The turn after an undo is a new one, unless an automatic fold was undone.
            step = self.step
            last = step.turns[-1]
            while last.by != "player" and last.action == "fold" and step.redone_in:
                step = step.redone_in
                last = step.turns[-1] if step.turns else last
        return is_at(start, last.start) and ended_as(last, by, action, time)

    # -- The player's connection

    @checks("You were disconnected after our last contact with you at TIME")
    def was_disconnected(self, time):
        return any(is_at(time, span.end, early=PING_SECONDS) for span in self._player.online)

    @checks("Our last contact with you was at TIME(?:, but we noticed the disconnect .*)?")
    @checks("Our contact with you was lost on our side (?:at about|some time after) TIME")
    @checks("We had lost contact with you some time after TIME, but noticed it .*")
    def lost_contact(self, time):
        ends = [span.end for span in self._player.in_contact]
        return any(is_at(time, end, early=PING_SECONDS, late=NOTICE_SECONDS) for end in ends)

    @checks(
        "Our contact with you (?:was interrupted, and )?resumed at TIME(?:, (after) the deadline)?"
    )
    def resumed_contact(self, time, relation):
        returns = [span.start for span in self._player.in_contact[1:]]
        returns += self.history.late_heartbeats
        is_in_order = relation is None or self.turn.end is None or time > self.turn.end - ROUNDING
        return is_in_order and any(
            is_at(time, start, POLL_SECONDS, PING_SECONDS) for start in returns
        )

    @checks("We recorded a connection from you at TIME(?:, after the deadline)?")
    @checks("You were connected at TIME, [^,]* before the deadline, but because of a delay .*")
    def was_connected(self, time):
        return overlaps(self._player.online, time, time + ROUNDING)

    @checks("You left the table at TIME")
    def left(self, time):
        return is_at(time, self._player.left_at)

    # -- The operator

    @checks("(?:An outage|Outages) on our side stopped your clock for SECONDS.*")
    def had_outage(self, seconds):
        spans = [
            span
            for span in self.history.outages
            if overlaps([span], self.turn.start - 5, self._end)
        ]
        return seconds <= sum(span.end - span.start + 5 for span in spans)

    @checks("Because of a delay of SECONDS on our side, your clock started only at TIME")
    def started_late(self, seconds, time):
        is_delayed = overlaps(self.history.outages, self.turn.start - 1, self.turn.start)
        return is_delayed and is_at(time, self.turn.start + seconds)

    @checks("We stopped your clock for SECONDS(?: from TIME)?")
    def was_stopped(self, seconds, time):
        is_in_turn = time is None or self.turn.start - ROUNDING <= time <= self._end - seconds + 0.1
        return is_in_turn and seconds <= RETURN_STOP_SECONDS

    def _had_no_contact(self, time):
        """Return whether nobody was in contact at a time, and that can have stopped this turn."""
        return time <= self._end and any(
            span.start <= time + ROUNDING
            and time <= span.end
            and self.turn.start <= span.end + RETURN_STOP_SECONDS
            for span in self.history.silences
        )

    @checks("We had no contact with any player at TIME(?: and at TIME)*, so .* for SECONDS")
    def was_held(self, first, last, seconds):
        since = max(first, self.turn.start)
        stops = [
            min(span.end + RETURN_STOP_SECONDS, self._end) - max(span.start, since)
            for span in self.history.silences
        ]
        longest = sum(stop + ROUNDING for stop in stops if stop > 0)
        is_true = self._had_no_contact(first) and self._had_no_contact(last or first)
        return is_true and seconds <= longest

    @checks("Because of a disruption on our side, you got all the time that our rules allow.*")
    def was_disrupted(self):
        is_recent = self._was_disrupted(self.turn.start - MEMORY_SECONDS, self._end)
        return is_recent and self.got_all_time()

    @checks("You got all the time that our rules allow, and this turn does not count against you")
    def got_all_time(self):
        return self._end - self.turn.start > max(self.step.published_seconds) - 0.1

    @checks("A fault on our side cost you your action")
    def lost_action(self):
        return self.step.clicked_at is not None and not self.step.got_choice

    @checks("A fault on our side cost you time")
    def lost_time(self):
        is_short = self._end - self.turn.start < max(self.step.published_seconds) - 0.3
        return is_short and self._was_disrupted(self.turn.start, self._end)


def ended_as(turn, by, action, time):
    return (turn.by, turn.action) == (by, action) and is_at(time, turn.end)
