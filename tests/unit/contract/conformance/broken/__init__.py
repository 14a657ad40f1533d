"""What a backend can do wrong: for each rule at least one play that breaks it."""

from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.backend import Play
from tests.unit.contract.conformance.broken.messages import MESSAGES
from tests.unit.contract.conformance.broken.returns import RETURNS
from tests.unit.contract.conformance.broken.sessions import SESSIONS
from tests.unit.contract.conformance.broken.turns import TURNS

BROKEN: list[tuple[Rule, Play]] = [*MESSAGES, *TURNS, *SESSIONS, *RETURNS]
