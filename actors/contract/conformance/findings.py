"""What was found: one finding for each rule and source, with a few examples."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from actors.contract.conformance.consequences import FOLLOWS_FROM
from actors.contract.conformance.explained import EXPLAINED
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule

EXAMPLES = 3
SOURCES = 10
"""So many sources are told of one rule; the faults of others are counted."""
HINTS = 20
NO_SOURCE = "(no source)"
OTHERS = "(further sources)"
_SHOWN = 200
"""Characters of a source that are shown."""


@dataclass(slots=True)
class Finding:
    """A rule that a source has broken, and how often."""

    rule: Rule
    source: str
    count: int = 0
    examples: list[str] = field(default_factory=list)
    todos: list[str] = field(default_factory=list)
    """What to do, where that differs within the rule."""

    @property
    def todo(self) -> str:
        """What to do about it."""
        return " ".join(self.todos) or EXPLAINED[self.rule].todo

    def as_json(self) -> dict[str, Any]:
        """Return it as JSON types."""
        return {
            "rule": self.rule.value,
            "source": self.source,
            "count": self.count,
            "why": EXPLAINED[self.rule].why,
            "do": self.todo,
            "examples": self.examples,
        }


class Findings:
    """Findings of one role, and of sources that begin in a certain way."""

    def __init__(self, role: Role, source: str = "") -> None:
        """`source`: the beginning of the sources that are judged."""
        self._role = role
        self._source = source
        self._found: dict[tuple[Rule, str], Finding] = {}
        self._sources: Counter[Rule] = Counter()
        self._hints: list[tuple[str, Rule | None]] = []

    def add(
        self,
        rule: Rule,
        source: str | None,
        example: str,
        role: Role = Role.BOTH,
        *,
        todo: str | None = None,
    ) -> None:
        """Note that a message, or what belongs to `role`, breaks a rule.

        `todo`: what to do, if not what the rule says.
        """
        if not (self._role.covers(EXPLAINED[rule].role) and self.covers(role, source)):
            return
        found = self._finding(rule, (source or NO_SOURCE)[:_SHOWN])
        found.count += 1
        if todo is not None and todo not in found.todos:
            found.todos.append(todo)
        if len(found.examples) < EXAMPLES:
            found.examples.append(example)

    def hint(self, told: str, source: str | None, role: Role, rule: Rule | None = None) -> None:
        """Note what may be wrong, of such a source in such a role.

        `rule`: which it would break; beside that, or what that follows from, it is no news.
        """
        if self.covers(role, source):
            self._hints.append((told, rule))

    @property
    def hints(self) -> list[str]:
        """What may be right and may be wrong: nobody is blamed for it."""
        broken = {rule for rule, _ in self._found}
        news = [
            told
            for told, rule in self._hints
            if rule is None or not (rule in broken or self._follows(rule))
        ]
        return news[:HINTS]

    def covers(self, role: Role, source: str | None) -> bool:
        """Say whether what such a source publishes in such a role is judged.

        Who asks for certain sources does not get what cannot be told to be theirs.
        """
        return self._role.covers(role) and (source or "").startswith(self._source)

    def listed(self) -> list[Finding]:
        """Return them in the order of the rules, without what follows from others."""
        order = list(Rule)
        return sorted(
            (one for one in self._found.values() if not self._follows(one.rule)),
            key=lambda one: (order.index(one.rule), one.source == OTHERS, one.source),
        )

    def _follows(self, of: Rule) -> bool:
        causes = FOLLOWS_FROM.get(of, frozenset())
        return not causes.isdisjoint(rule for rule, _ in self._found)

    def copy(self) -> Findings:
        """Return another, to be added to without changing this one."""
        other = Findings(self._role, self._source)
        for key, one in self._found.items():
            other._found[key] = Finding(
                one.rule, one.source, one.count, list(one.examples), list(one.todos)
            )
        other._sources = self._sources.copy()
        other._hints = list(self._hints)
        return other

    def _finding(self, rule: Rule, source: str) -> Finding:
        found = self._found.get((rule, source))
        if found is not None:
            return found
        if self._sources[rule] >= SOURCES:
            return self._found.setdefault((rule, OTHERS), Finding(rule, OTHERS))
        self._sources[rule] += 1
        found = self._found[rule, source] = Finding(rule, source)
        return found
