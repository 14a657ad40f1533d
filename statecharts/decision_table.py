"""The decision table: what is done for a player whose time has run out, and under which rule.

The statechart decides when the time runs out. The first row whose conditions all hold then applies.
A decision's *basis* records whether the poker room has published the rule, or the rule is an
assumption. Clauses and numbered assumptions are listed in `policies/adda52.md`.
"""

from dataclasses import dataclass

from statecharts import guards as when
from statecharts.model.entitlements import is_certainly_disconnected, is_disconnected
from statecharts.model.step import Step
from statecharts.notation import Guard, all_hold
from statecharts.policies.policy import is_assumed
from statecharts.policies.rules import Action, Basis, Rule


@dataclass(frozen=True, slots=True)
class DecisionRow:
    """One row of the decision table."""

    guards: tuple[Guard, ...]
    action: Action
    rule: Rule
    keys: tuple[str, ...]
    """The policy keys that state the rule.

    The decision's basis is `assumed` if the policy lists any of them as assumed, or there are none.
    """


def _row(guards: list[Guard], action: Action, rule: Rule, *keys: str) -> DecisionRow:
    return DecisionRow(tuple(guards), action, rule, keys)


DECISION_TABLE = (
    # Turns without betting (clauses D6a and D6b)
    _row([when.discard, when.card_chosen], Action.DISCARD, Rule.CHOSEN_CARD, "covers_discards"),
    _row([when.discard], Action.DISCARD, Rule.RIGHTMOST_CARD, "covers_discards"),
    _row([when.bring_in], Action.POST, Rule.BRING_IN_POSTED, "covers_bring_ins"),
    _row([when.draw], Action.STAND_PAT, Rule.STOOD_PAT, "covers_draws"),
    # All-in protection, which the default policy rules out (clause D7). The fold comes first, so a
    # player who lost the grace period by disconnecting before the turn is not protected either.
    _row([when.forfeited], Action.FOLD, Rule.AWAY_BEFORE_TURN, "disconnected_before_turn"),
    _row([when.protected], Action.PROTECT, Rule.ALL_IN_PROTECTED, "all_in_protection"),
    # The player is, or may be, connected (assumption 9). The third row is for a policy that folds a
    # disconnected player who could check. A player whose gateway has failed is checked even then.
    _row([when.present, when.can_check], Action.CHECK, Rule.TURN_TIMEOUT),
    _row([when.present], Action.FOLD, Rule.TURN_TIMEOUT),
    _row([when.check_forbidden, when.gateway_failed], Action.CHECK, Rule.TURN_TIMEOUT),
    # The player is disconnected and has nothing to call (clause I.i)
    _row([when.check_forbidden], Action.FOLD, Rule.NO_FREE_CHECK, "free_check"),
    _row([when.free_check, when.check_waited], Action.CHECK, Rule.CHECK_AFTER_GRACE, "free_check"),
    _row([when.free_check], Action.CHECK, Rule.CHECK_AVAILABLE, "free_check"),
    # The player is disconnected and faces a bet (clauses I.ii.A and I.ii.B)
    _row([when.had_grace], Action.FOLD, Rule.GRACE_EXPIRED, "grace"),
    _row([when.no_grace_offered], Action.FOLD, Rule.NO_GRACE, "grace"),
    _row([when.nothing_in_pot], Action.FOLD, Rule.NOTHING_IN_POT, "grace_eligibility"),
    _row([when.grace_used_up], Action.FOLD, Rule.GRACE_USED_UP, "grace"),
)

_GRACE_LIMITS = ("budget", "grace_uses_per_hand", "consecutive_grace_seconds")


def find_row(step: Step) -> DecisionRow:
    """Return the first row whose guards all hold. The last row matches every remaining case."""
    return next(row for row in DECISION_TABLE if all_hold(row.guards, step))


def find_basis(step: Step, row: DecisionRow) -> Basis:
    """Return whether the room whose policy applies has published the rule for this case."""
    turn = step.turn
    keys = row.keys
    if row.rule is Rule.GRACE_USED_UP:
        keys += tuple(key for key in _GRACE_LIMITS if getattr(turn.policy, key))

    # The published discard rules cover only disconnected players (assumption 6).
    if row.action is Action.DISCARD:
        if not is_disconnected(step):
            return Basis.ASSUMED
        if turn.choice != turn.early_choice:
            # The player changed their choice during the timer. Which choice counts then depends on
            # `discard_choice`, and on whether they were really disconnected when the timer ended.
            if not is_certainly_disconnected(step):
                return Basis.ASSUMED
            keys += ("discard_choice",)

    # An impaired turn is always an assumption: no room has published rules for its own failures.
    if turn.impairment or is_assumed(turn.policy, keys):
        return Basis.ASSUMED
    return Basis.PUBLISHED
