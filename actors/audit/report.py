"""The operator's report: whether the policy works, and who gains most by disconnecting."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Any

import sqlalchemy as sa

from actors.audit.chain import ERASED
from actors.audit.queries import IS_BEST_RECORD, Condition, TurnFilter, coverage
from actors.audit.schema import Kind, players, records
from actors.timeline.shadow import Result
from statecharts.base.time import SECOND, to_rfc3339

Rows = list[dict[str, Any]]
_DAY = 86_400 * SECOND
_ALWAYS = sa.true()
_timeline = records.alias("timeline")
_IS_COSTLY = (records.c.missed != "nothing") & ~sa.exists().where(
    _timeline.c.turn_key == records.c.turn_key,
    _timeline.c.started_at == records.c.started_at,
    _timeline.c.ended_by == "player",
)
"""Selects the late disconnects that cost something. None did if the engine let the player act."""


@dataclass(frozen=True)
class ShadowReport:
    """How the engines' own timeouts compare with the policy.

    Attributes:
        timeouts: The number of timeouts compared, which is the sum of the next three.
        same_action: Those at which the policy also acts, in the same way.
        other_action: Those at which the policy also acts, in another way.
        cut_off: Those at which the policy would have given the player more time.
        back_in_time: The players among `cut_off` who reconnected within that time.
        acted_late: The turns that a player played after the policy's decision.
        actions: The `count` of timeouts by `comparison`, `engine_action`, and the policy's `action`
            and `rule`, most frequent first. Each of the last three may be None.
    """

    timeouts: int
    same_action: int
    other_action: int
    cut_off: int
    back_in_time: int
    acted_late: int
    actions: Rows


@dataclass(frozen=True)
class Report:
    """Totals for a time range, as JSON types. A turn counts once, however many records it has.

    Attributes:
        since: The start of the range (RFC 3339), if it has one.
        until: The exclusive end of the range, if it has one.
        coverage: Sentences that state the period that the archive covers, and its gaps.
        turns: The number of recorded turns.
        disconnects: The turns in which the player was disconnected before the decision or action.
        returned: Those of them in which the player was back in time.
        days: `turns`, `disconnects` and `returned` for each UTC `day` with a recorded turn.
        actions: The `count` of decisions by `rule` and `action`, most frequent first.
        late_disconnects: The `count` by `gateway` of those that cost a player a grace period or
            all-in protection, most frequent first.
        extra_time: The `turns` with extra time, `returned` and `extra_ms` by `player_id`, most
            time first. This and `protection` leave out what the operator caused.
        protection: The `count` of turns with all-in protection by `player_id`, most first.
        fallbacks: The turns that an engine ended with its fallback, because no decision reached it.
        shadow: The comparison with the engines' own timeouts, if they reported any.
    """

    since: str | None
    until: str | None
    coverage: str
    turns: int
    disconnects: int
    returned: int
    days: Rows
    actions: Rows
    late_disconnects: Rows
    extra_time: Rows
    protection: Rows
    fallbacks: int
    shadow: ShadowReport | None


def build_report(
    db: sa.Connection, since: int | None = None, until: int | None = None, top: int = 10
) -> Report:
    """Aggregate the archive in the database.

    Args:
        db: A transaction from `Archive.read`.
        since: The start of the range, in microseconds since the Unix epoch.
        until: The exclusive end of the range.
        top: The number of players to list.
    """

    def fetch(kind: Kind, query: sa.Select[*tuple[Any, ...]]) -> Rows:
        in_range = TurnFilter(since=since, until=until).conditions()
        query = query.where(records.c.kind == kind, IS_BEST_RECORD, *in_range)
        return [dict(row) for row in db.execute(query).mappings()]

    count = sa.func.count().label("count")

    def count_by(kind: Kind, *keys: sa.ColumnElement[str], where: Condition = _ALWAYS) -> Rows:
        query = sa.select(*keys, count).where(where)
        return fetch(kind, query.group_by(*keys).order_by(count.desc(), *keys))

    def rank_players(having: Condition, *columns: sa.Label[int]) -> Rows:
        """List the players with the highest values of the last column."""
        player = sa.func.coalesce(players.c.player_id, ERASED).label("player_id")
        query = (
            sa.select(player, *columns)
            .select_from(records.outerjoin(players, players.c.ref == records.c.player_ref))
            .where(having)
            .group_by(players.c.player_id, records.c.player_ref)
        )
        return fetch(Kind.TURN, query.order_by(columns[-1].desc(), player).limit(top))

    def total(kind: Kind, *conditions: Condition) -> int:
        [row] = fetch(kind, sa.select(sa.func.count().label("total")).where(*conditions))
        return int(row["total"])

    def compare_timeouts() -> ShadowReport | None:
        column = records.c
        keys = column.comparison, column.engine_action, column.action, column.rule
        if not (actions := count_by(Kind.COMPARISON, *keys)):
            return None
        results = Counter[str]()
        for row in actions:
            results[row["comparison"]] += row["count"]
        return ShadowReport(
            timeouts=results.total(),
            same_action=results[Result.SAME_ACTION],
            other_action=results[Result.OTHER_ACTION],
            cut_off=results[Result.CUT_OFF],
            back_in_time=total(Kind.COMPARISON, column.returned > 0),
            acted_late=total(Kind.TURN, column.ended_by == "player", column.rule.is_not(None)),
            actions=actions,
        )

    turns = sa.func.count().label("turns")
    disconnects = sa.func.count().filter(records.c.disconnects > 0).label("disconnects")
    returned = sa.func.count().filter(records.c.returned > 0).label("returned")
    day = (records.c.time // _DAY).label("day")
    days = fetch(
        Kind.TURN, sa.select(day, turns, disconnects, returned).group_by("day").order_by("day")
    )
    extra = sa.cast(sa.func.sum(records.c.extra_ms), sa.BigInteger).label("extra_ms")
    return Report(
        since=None if since is None else to_rfc3339(since),
        until=None if until is None else to_rfc3339(until),
        coverage=coverage(db).describe_period(),
        turns=sum(row["turns"] for row in days),
        disconnects=sum(row["disconnects"] for row in days),
        returned=sum(row["returned"] for row in days),
        days=[{**row, "day": to_rfc3339(row["day"] * _DAY)[:10]} for row in days],
        actions=count_by(Kind.DECISION, records.c.rule, records.c.action),
        late_disconnects=count_by(Kind.LATE_DISCONNECT, records.c.gateway, where=_IS_COSTLY),
        extra_time=rank_players(records.c.extra_ms > 0, turns, returned, extra),
        protection=rank_players(records.c.protected > 0, count),
        fallbacks=total(Kind.TURN, records.c.ended_by == "fallback"),
        shadow=compare_timeouts(),
    )
