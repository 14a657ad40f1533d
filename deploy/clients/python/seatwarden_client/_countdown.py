"""The countdown that a player sees. No decision or fallback is applied before its end.

The countdown starts with the turn timer, and the engine's pauses and extensions move it at once.
Each message from the service then *offers* a new end. A later end is always accepted. An earlier
end is counted from the message's arrival, so that the message's delay costs the player no time. If
the countdown runs out and no message follows, the service is *overdue*, and no countdown is shown.

For example, a turn has 20 seconds and a time bank of 10. The player disconnects, and returns at
45 s, which under this policy leaves them 10 seconds. Each row gives the times that change:

    at  event                           bank_end  state_end  offered_end   end  shown_end
     0  the turn starts                       30         20           20    20         20
     5  the engine pauses (paused_at)                                                none
    10  the engine resumes                    35         25           25    25         25
    25  time_bank until 35                               35           35    35         35
    35  buffer until 38, act_by 63                       38           63    63         63
    38  disconnection_grace until 63                     63
    49  returned until 55, sent at 45                    55           55    59         59
    55  the decision arrives

The message that shortens the countdown is 4 seconds late, so the player gets their 10 seconds from
its arrival, and the decision waits until 59 s. If no decision had come, the service would have
been overdue at 60.5 s, and no countdown would be shown.

Times are in seconds on the monotonic clock.
"""

import math
from datetime import datetime, timedelta

from seatwarden_client._clock import monotonic, utc_now

NOTICE_SECONDS = 1.5
"""The least time that the player has left after their countdown is shortened.

It is also how late a message from the service may be before the service counts as overdue.
"""
JITTER_SECONDS = 0.25
"""The smallest change of a countdown that is shown to the player.

Smaller changes come from latency, or from differences between the hosts' clocks.
"""


class Countdown:
    """Combines the engine's pauses and extensions with the deadlines that the service announces.

    Attributes:
        end: When the time that the player currently has ends. The turn lasts at least until then.
        bank_end: When the turn's timer and the time bank have both run out.
        paused_at: When the engine paused the table, if it is paused.
        is_overdue: Whether the service's next message is late. If so, no countdown is shown.
        date: What the player is shown.
    """

    def __init__(self, turn_seconds: float, bank_seconds: float) -> None:
        self.end = monotonic() + turn_seconds
        self.bank_end = self.end + bank_seconds
        self.bank_seconds = bank_seconds
        self.paused_at: float | None = None
        self.is_overdue = False
        self.date: datetime | None = None
        self._state = ""
        self._state_end = self.end
        """When the seat leaves `_state`, and so when the service's next message is due."""
        self._offered_end = self.end
        """When the player's time ends according to the service's latest message."""
        self._shown_end = math.inf
        """`date` on the monotonic clock, or infinity if there is none."""

    @property
    def is_paused(self) -> bool:
        """Whether the engine has paused the table."""
        return self.paused_at is not None

    def postpone(self, seconds: float) -> None:
        """Move all the deadlines, for an extension or at the end of a pause."""
        self.bank_end += seconds
        self._state_end += seconds
        self._offered_end += seconds
        self.extend_to(self.end + seconds)

    def extend_to(self, time: float) -> None:
        """Move the countdown's end to `time`, unless the end is already later.

        If the end is then in the future, this also clears `is_overdue`, so that a hidden countdown
        is shown again.
        """
        self.end = max(self.end, time)
        if self.end > monotonic():
            self.is_overdue = False

    def offer(self, state: str, until: float, act_by: float, delay: float) -> None:
        """Apply the service's latest message, which took `delay` seconds to arrive."""
        offered = self._find_offered_end(state, until, act_by)
        if offered < self._offered_end - JITTER_SECONDS:
            # Shorten the countdown, but add the message's delay. A message that gives the player 10
            # more seconds may arrive 12 seconds late. Its deadline would end the turn at once,
            # although the player still sees the earlier, longer countdown.
            shortened = max(offered + delay, monotonic() + NOTICE_SECONDS)
            self.end = min(self.end, shortened)

        self._state = state
        self._state_end = until
        self._offered_end = offered
        turn_end = self.bank_end - self.bank_seconds
        self.extend_to(max(offered, turn_end))

    def _find_offered_end(self, state: str, until: float, act_by: float) -> float:
        """Return when the player's time ends according to a message."""
        if state in ("acting", "discarding", "time_bank"):
            return until
        if state != "buffer" or act_by > until + JITTER_SECONDS:
            return act_by  # A grace period is running, or follows the buffer.

        was_prolonged = self._state == state and until > self._state_end + NOTICE_SECONDS
        if self.is_overdue or was_prolonged:
            return until  # A failure has stopped the clock, and the player can use that time.
        # Leave the buffer out of the countdown, because it only waits for events in transit. If it
        # were shown, the player would see 2, 1, 0, 3, 2, 1, 0.
        return min(self._offered_end, until)

    def check_overdue(self, now: float, *, is_answering: bool) -> float:
        """Set `is_overdue` if the service's next message is late. Return when to check again."""
        due = self.end
        # Allow the next message some extra time, but only if the service is answering queries.
        if now >= due and is_answering:
            due = max(due, self._state_end) + NOTICE_SECONDS
        if now >= due:
            self.is_overdue = True
        return due

    def show(self) -> bool:
        """Bring `date` up to date, and return whether it has changed."""
        end = self.end
        if self.is_overdue or self.is_paused:
            end = math.inf
        if math.isclose(end, self._shown_end, rel_tol=0, abs_tol=JITTER_SECONDS):
            # The change is too small to show, so the player still sees the old end. If the old end
            # is the later one, the turn must last until then.
            if end < math.inf:
                self.end = max(end, self._shown_end)
            return False

        self._shown_end = end
        if end == math.inf:
            self.date = None
        else:
            self.date = utc_now() + timedelta(seconds=end - monotonic())
        return True
