"""Where things stand in the picture: one portrait page, in points, from its top left corner.

Only places are given here.  What is drawn comes from the table; an edge or a diamond that the table
gains is drawn without a place of its own, until it is given one here.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from statecharts.base.states import State
from statecharts.diagrams.curve import Point
from statecharts.diagrams.picture import OPEN_TURN, TURN_END, Kind

WIDTH, HEIGHT = 760, 1110


class Box(NamedTuple):
    """A rectangle by its centre."""

    x: float
    y: float
    width: float
    height: float


class Route(NamedTuple):
    """The corners of an edge, from its tail to its tip, and the place of its words.

    `words` is the box that they are wrapped in (its height is theirs): by its left edge and, like
    everything, its centre from above.
    """

    corners: tuple[Point, ...]
    left: float
    middle: float
    width: float
    align: str = "left"


# -- Regions

CONNECTION = Box(237, 55, 474, 110)
LEGEND = Box(626, 55, 252, 110)
TURN = Box(380, 615, 760, 990)
OPEN_BOX = Box(371, 588, 602, 672)

# -- States: idle and auto_action are bars, so that all that leads there goes straight

SPINE = 335
TOP, BOTTOM = 182, 1050

PLACES: Mapping[str, Box] = {
    "connected": Box(92, 64, 164, 66),
    "away": Box(382, 64, 164, 66),
    State.IDLE: Box(371, 164, 662, 36),
    State.ACTING: Box(SPINE, 286, 120, 36),
    State.TIME_BANK: Box(SPINE, 350, 120, 36),
    TURN_END: Box(SPINE, 420, 96, 46),
    State.BUFFER: Box(SPINE, 700, 190, 48),
    State.DISCONNECTION_GRACE: Box(SPINE, 840, 190, 48),
    State.RETURNED: Box(580, 840, 142, 60),
    State.DISCARDING: Box(140, 286, 124, 36),
    State.AUTO_ACTION: Box(371, 1068, 662, 36),
}

ROUTES: Mapping[tuple[str, str, Kind], Route] = {
    ("connected", "away", Kind.TURN): Route(((174, 52), (300, 52)), 178, 42, 122),
    ("away", "connected", Kind.TURN): Route(((300, 78), (174, 78)), 178, 88, 122),
    # between idle and the box around the open states
    (State.IDLE, State.DISCARDING, Kind.TURN): Route(((165, TOP), (165, 268)), 170, 217, 54),
    (State.IDLE, State.ACTING, Kind.TURN): Route(((SPINE, TOP), (SPINE, 268)), 342, 217, 90),
    (OPEN_TURN, State.IDLE, Kind.BACK): Route(((460, 252), (460, TOP)), 467, 217, 80),
    (OPEN_TURN, State.IDLE, Kind.OFF): Route(((560, 252), (560, TOP)), 567, 217, 90),
    # the way of a turn in which nobody acts
    (State.ACTING, State.TIME_BANK, Kind.TURN): Route(((SPINE, 304), (SPINE, 332)), 342, 318, 100),
    (State.ACTING, TURN_END, Kind.TURN): Route(
        ((275, 286), (242, 286), (242, 420), (287, 420)), 248, 388, 82
    ),
    (State.TIME_BANK, TURN_END, Kind.TURN): Route(((SPINE, 368), (SPINE, 397)), 342, 379, 100),
    (TURN_END, State.BUFFER, Kind.TURN): Route(((SPINE, 443), (SPINE, 676)), 236, 508, 92, "right"),
    (TURN_END, State.RETURNED, Kind.TURN): Route(
        ((359, 432), (359, 668), (641, 668), (641, 810)), 532, 786, 86, "right"
    ),
    (TURN_END, State.DISCONNECTION_GRACE, Kind.TURN): Route(
        ((318, 435), (318, 454), (221, 454), (221, 840), (240, 840)), 128, 509, 86, "right"
    ),
    (State.BUFFER, State.DISCONNECTION_GRACE, Kind.TURN): Route(
        ((302, 724), (302, 816)), 230, 779, 64, "right"
    ),
    # the connection changes in the buffer or in the grace
    (State.DISCONNECTION_GRACE, State.BUFFER, Kind.TURN): Route(
        ((364, 816), (364, 724)), 371, 770, 62
    ),
    (State.RETURNED, State.BUFFER, Kind.TURN): Route(
        ((523, 810), (523, 712), (430, 712)), 438, 748, 86
    ),
    (State.BUFFER, State.RETURNED, Kind.BACK): Route(
        ((430, 688), (627, 688), (627, 810)), 531, 724, 88, "right"
    ),
    (State.DISCONNECTION_GRACE, State.RETURNED, Kind.BACK): Route(
        ((430, 832), (509, 832)), 442, 804, 64
    ),
    (State.RETURNED, State.DISCONNECTION_GRACE, Kind.TURN): Route(
        ((509, 850), (430, 850)), 436, 889, 90
    ),
    # left to the engine
    (State.DISCARDING, State.IDLE, Kind.OFF): Route(((90, 268), (90, TOP)), 94, 217, 68),
    (TURN_END, State.IDLE, Kind.OFF): Route(
        ((359, 408), (664, 408), (664, TOP)), 462, 378, 196, "right"
    ),
    (State.BUFFER, State.IDLE, Kind.OFF): Route(
        ((240, 688), (231, 688), (231, TOP)), 128, 610, 86, "right"
    ),
    # decisions
    (TURN_END, State.AUTO_ACTION, Kind.DECISION): Route(
        ((383, 420), (665, 420), (665, BOTTOM)), 364, 546, 292
    ),
    (State.DISCARDING, State.AUTO_ACTION, Kind.DECISION): Route(
        ((82, 304), (82, BOTTOM)), 88, 346, 125
    ),
    (State.BUFFER, State.AUTO_ACTION, Kind.DECISION): Route(
        ((240, 700), (212, 700), (212, BOTTOM)), 104, 986, 100, "right"
    ),
    (State.DISCONNECTION_GRACE, State.AUTO_ACTION, Kind.DECISION): Route(
        ((256, 864), (256, BOTTOM)), 263, 985, 276
    ),
    (State.RETURNED, State.AUTO_ACTION, Kind.DECISION): Route(
        ((550, 870), (550, BOTTOM)), 557, 972, 110
    ),
    (OPEN_TURN, State.AUTO_ACTION, Kind.DECISION): Route(((96, 924), (96, BOTTOM)), 88, 796, 118),
    # back to idle, past the box
    (State.AUTO_ACTION, State.IDLE, Kind.OFF): Route(
        ((62, BOTTOM), (62, TOP)), 1, 514, 56, "right"
    ),
    (State.AUTO_ACTION, State.IDLE, Kind.TURN): Route(((685, BOTTOM), (685, TOP)), 690, 514, 68),
}
