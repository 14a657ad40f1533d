"""What the audit tells of the last minutes: whether decisions are played, and by which policies."""

from __future__ import annotations

from actors.admin.doctor.finding import Finding, Level, Patient
from actors.audit.decisions import Heard, Made, Span, heard
from actors.broker.streams import StreamMissing
from actors.broker.topology import DECISIONS
from actors.broker.transport import Connection
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339

BACK = 600 * SECOND
"""So far back it is looked: who is on call comes some minutes later."""
PATIENCE = 30 * SECOND
"""So long an engine may take to say that it has played a decision."""
MOST = 20_000
"""So many messages of the audit are read at the most: some seconds."""
FEW = 3
"""Fewer decisions say nothing of a whole engine."""

_NO_QUEUE = (
    f"see that the engines' queue is bound to {DECISIONS} (`decision.made.#`; if none is, the"
    " workers' logs say `no queue takes our decisions`), that an engine reads it, and that it says"
    " `turn.acted`"
)


async def check_decisions(connection: Connection, patient: Patient) -> list[Finding]:
    """Say whether the engines have said of what was decided of late that it was played."""
    now = patient.clock.now()
    told = await _heard(connection, now)
    if told is None:
        return []
    # What came behind the end of the reading may have told of the last ones.
    known_until = now if told.is_whole else min(now, told.latest)
    due = [one for one in told.made() if from_rfc3339(one.event["time"]) <= known_until - PATIENCE]
    silent = [one for one in due if not one.is_played]
    if not due:
        nothing = (
            f"none in the last {_minutes()} minutes that is older than {PATIENCE // SECOND} s, so"
            f" whether a queue of yours is bound to {DECISIONS} cannot be seen; if none is, the"
            " workers' logs say `no queue takes our decisions`"
        )
        return [Finding("decisions", Level.OK, nothing)]
    if not silent:
        played = f"the engines have closed the turns of all {len(due)}"
        return [Finding("decisions", Level.OK, f"{played} of the last {_minutes()} minutes")]
    is_all = len(silent) == len(due) >= FEW
    level = Level.FAULT if is_all else Level.WARNING
    return [Finding("decisions", level, _unplayed(silent, due), _to_do(silent))]


async def check_policies(connection: Connection, patient: Patient) -> list[Finding]:
    """Say whether the policies that turns were played by of late are those of these settings."""
    told = await _heard(connection, patient.clock.now())
    if told is None:
        return []
    if not told.policies:
        nothing = f"no turn has closed in the last {_minutes()} minutes, by which to compare them"
        return [Finding("policies", Level.OK, nothing)]
    known, default = patient.known, patient.known.default
    strange = sorted(
        f"{name} ({digest})" for name, digest in told.policies if digest not in known.by_digest
    )
    to_do = (
        "run doctor with the workers' settings (SEATWARDEN_POLICY, SEATWARDEN_POLICIES); if these"
        " are the right ones, have the workers read them again (SIGHUP) or start them again"
    )
    check = "policies"
    if strange:
        what = f"the workers play by {', '.join(strange)}, which these settings do not have"
        return [Finding(check, Level.WARNING, what, to_do)]
    other = sorted(
        f"{name} ({digest})"
        for (name, digest), turns in told.defaults.items()
        if turns and digest != default.digest
    )
    if other:
        what = (
            f"turns that name no policy were played by {', '.join(other)} in the last {_minutes()}"
            f" minutes, where the default here is {default.name} ({default.digest}): not all"
            " workers have these settings, or they were changed meanwhile"
        )
        return [Finding(check, Level.WARNING, what, to_do)]
    return [Finding(check, Level.OK, "the workers play by those of these settings")]


async def _heard(connection: Connection, now: int) -> Heard | None:
    try:
        return await heard(connection, Span(now - BACK), MOST)
    except StreamMissing:
        return None  # the topology's check tells it


def _unplayed(silent: list[Made], due: list[Made]) -> str:
    first, last = (one.event["data"]["deadline"] for one in (silent[0], silent[-1]))
    return (
        f"no engine has said that it has played {len(silent)} of the {len(due)} decisions of the"
        f" last {_minutes()} minutes, from {first} to {last}"
    )


def _to_do(silent: list[Made]) -> str:
    since = from_rfc3339(silent[0].event["data"]["deadline"])
    return (
        f"{_NO_QUEUE}; `seatwarden explain --unplayed --since {to_rfc3339(since)}` lists them, and"
        " with `--json` gives them as they were published, for the engines"
    )


def _minutes() -> int:
    return BACK // (60 * SECOND)
