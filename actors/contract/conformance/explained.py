"""What a backend can break, as a table: whose it is, why it matters, and what to do."""

from __future__ import annotations

from collections.abc import Mapping

from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule, Told

EXPLAINED: Mapping[Rule, Told] = {
    Rule.MALFORMED: Told(
        Role.BOTH,
        "A message is one CloudEvents 1.0 event as a JSON object, or an array of them; anything"
        " else goes to the dead letters and has no effect.",
        'Send UTF-8 JSON with specversion "1.0", id, source, type, time, subject and data.',
    ),
    Rule.BINARY_MODE: Told(
        Role.BOTH,
        "This is CloudEvents' binary mode: the attributes are headers, and the body is the data"
        " alone. It is refused as malformed and has no effect.",
        "Use structured mode: one JSON object with the attributes and data in the body.",
    ),
    Rule.TOO_LARGE: Told(
        Role.BOTH,
        "Beyond 64 KiB, 16 levels or strings of 256 characters (a batch: 1 MiB, 256 events) an"
        " event is refused.",
        "Send what the contract names and no more; split batches.",
    ),
    Rule.MISSING_ID: Told(
        Role.BOTH,
        "Without an id an event is refused, and cannot even be named to you in event.refused.",
        "Give each event an id that is a string, not empty and new for your source, such as a"
        " UUID; a repetition keeps it.",
    ),
    Rule.ID_REUSED: Told(
        Role.BOTH,
        "An id stands for one event of its source for ever: whoever drops repetitions by id loses"
        " the second event.",
        "Make an id for each event; publish again the same bytes, time included, until confirmed.",
    ),
    Rule.UNKNOWN_TYPE: Told(
        Role.BOTH,
        "A type that is not in the contract is refused: nothing happens for it.",
        "Use seatwarden.<name>.v1 with a name of the contract.",
    ),
    Rule.BAD_SUBJECT: Told(
        Role.BOTH,
        "The subject says which seat or table an event is about; without it the event is refused.",
        "Use <table_id>/<seat> with a seat from 1 to 10, or <table_id> for a whole table.",
    ),
    Rule.NAIVE_TIME: Told(
        Role.BOTH,
        "A time without an offset could be any of two dozen instants; it is refused.",
        "Write RFC 3339 with an offset: 2026-01-31T20:15:00.250Z.",
    ),
    Rule.BAD_TIME: Told(
        Role.BOTH,
        "An event without a readable time is refused: nothing could be ordered by it.",
        "Write RFC 3339 with an offset: 2026-01-31T20:15:00.250Z.",
    ),
    Rule.SKEWED_CLOCK: Told(
        Role.BOTH,
        "A turn's time counts from the time of its start (within bounds) and presence from those of"
        " its words: a wrong clock costs players time, or silences seats until it has caught up.",
        "Keep the clock right (NTP), and stamp an event when it happens; of a loss, the last sign"
        " of life. If every source is told here, look at the clock of this machine.",
    ),
    Rule.FLOAT_MONEY: Told(
        Role.BOTH,
        "An amount that is a JSON float is refused, since it is not exact, and its turn gets no"
        " decision.",
        'Send integers in the minor unit (4550) or decimal strings ("45.50").',
    ),
    Rule.BAD_MONEY: Told(
        Role.BOTH,
        "Amounts are of one unit in a message, never negative, of 18 digits at most, and"
        " contributed is part of the pots; otherwise the turn is refused and gets no decision.",
        "Send all as integers in the minor unit or all as decimal strings, and everything that"
        " anybody has put in as pots.",
    ),
    Rule.IMPOSSIBLE_MONEY: Told(
        Role.ENGINE,
        "These amounts are taken, and cannot be right. A policy may go by them: then the player"
        " gets another time or decision than he should.",
        "to_call is what a call would cost him, at most his stack; contributed is all that he has"
        " put in during this hand, on all streets; pots are what everybody has, with the bets in"
        " front of the players; a new hand has a new hand_id.",
    ),
    Rule.INVALID_DATA: Told(
        Role.BOTH,
        "A field that is missing or of the wrong type makes the event refused: it has no effect.",
        "See the contract's table for the fields of each type.",
    ),
    Rule.WRONG_SLOT: Told(
        Role.BOTH,
        "The routing key names the table's slot; a wrong one is put right by moving the message,"
        " at the price of its order, and one that is no slot at all reaches nobody.",
        "Use <slot>.<anything> with slot = crc32(utf8(table_id)) % 256 in decimal (table-7: 4,"
        " t1: 55), and all for gateway.reset.",
    ),
    Rule.NOT_PERSISTENT: Told(
        Role.BOTH,
        "A message that is not persistent may be lost when the broker starts again, although it"
        " was confirmed.",
        "Publish with delivery mode 2, mandatory, and with publisher confirms.",
    ),
    Rule.NO_DECISION_TO_MAKE: Told(
        Role.ENGINE,
        "A betting turn of a seat without chips has nothing to decide, and is refused.",
        "Open no turn for a player who is all in.",
    ),
    Rule.REFUSED: Told(
        Role.BOTH,
        "The service has refused an event, with event.refused: it had no effect.",
        "Put right what is told, and read event.refused in your backend too.",
    ),
    Rule.TURN_ID_REUSED: Told(
        Role.ENGINE,
        "A turn is known by its turn_id at its table for ever: a second turn of that id opens"
        " nothing, and gets no decision.",
        "Make a new turn_id for every turn; only a repetition keeps it.",
    ),
    Rule.HAND_ID_REUSED: Told(
        Role.ENGINE,
        "A turn of a hand that has ended is never opened, so nothing is decided for it.",
        "Make a new hand_id for every hand, also after a restart, and publish hand.ended when the"
        " hand is over, with the hand_id of that hand.",
    ),
    Rule.START_NOT_NEWER: Told(
        Role.ENGINE,
        "A start whose time is older than that of the seat's latest start opens nothing.",
        "Stamp and publish the starts of a seat in their order, by one clock.",
    ),
    Rule.UNKNOWN_TURN: Told(
        Role.ENGINE,
        "An action counts by its turn_id: one for a turn that was never started closes nothing.",
        "Send the turn_id of the turn.started, at the same table.",
    ),
    Rule.ACTED_BEFORE_STARTED: Told(
        Role.ENGINE,
        "A turn whose turn.acted comes before its turn.started is over before it begins: it is"
        " never opened, and nothing is decided for it.",
        "Publish both from one channel in their order: turn.started when the turn begins, and"
        " turn.acted when it is over.",
    ),
    Rule.TURN_NEVER_CLOSED: Told(
        Role.ENGINE,
        "A turn that is over and not closed is decided when its time is up, whatever the player"
        " has done; a decided one waits for your word, without which the decision was ignored.",
        "Publish turn.acted when the turn is over: by player, decision or engine.",
    ),
    Rule.REPEATED_ANEW: Told(
        Role.ENGINE,
        "The same was said twice, each time with another id and time: whoever drops repetitions by"
        " id takes it for two events, and an old one seems to be new.",
        "Make an event once, when it happens; publish again the same bytes, id and time included,"
        " until confirmed.",
    ),
    Rule.TURN_CLOSED_TWICE: Told(
        Role.ENGINE,
        "A turn ends once: two turn.acted of it, each with an id and time of its own, say that"
        " two things were done.",
        "Let who comes first close the turn, and drop a decision for a turn that is closed.",
    ),
    Rule.VACATED_BUT_PLAYING: Told(
        Role.BOTH,
        "seat.vacated calls the player's turn off and forgets his sessions: nothing is decided for"
        " who is only lost.",
        "Publish seat.vacated when a player has left his seat; a lost socket is a"
        " player.disconnected.",
    ),
    Rule.DECISION_UNHEARD: Told(
        Role.ENGINE,
        "A decision that no queue takes is heard by nobody.",
        "Bind a durable queue of your own to seatwarden.decisions (decision.made.#) before the"
        " first event.",
    ),
    Rule.DECISION_FORESTALLED: Told(
        Role.ENGINE,
        "A player has more than turn_seconds: some seconds for what is on its way, and time to come"
        " back if he was lost, until the instant that seat.changed tells. An engine that acts for"
        " him before takes that from him.",
        "Have no timer of your own end these turns: wait for decision.made. Act yourself only where"
        " none has come some seconds after the last until.",
    ),
    Rule.DECISION_IGNORED: Told(
        Role.ENGINE,
        "A decision is final; a turn that goes on after it is played otherwise than it was"
        " decided, and told.",
        "When a decision comes for a turn that you have not closed, play it and publish"
        " turn.acted with by: decision.",
    ),
    Rule.DECISION_CHANGED: Told(
        Role.ENGINE,
        "turn.acted says that the decision was played, but names another action.",
        "Play the decision's action, or say by: engine.",
    ),
    Rule.DECISION_UNMARKED: Told(
        Role.ENGINE,
        "The decision was played, but turn.acted does not say so: it is taken for the engine's own"
        " action, or without by for the player's.",
        "Say by: decision; an engine with a timer of its own leaves these turns to the decision.",
    ),
    Rule.DECISION_TWICE: Told(
        Role.ENGINE,
        "A decision may be delivered twice; carried out twice it acts for the player again.",
        "Drop a decision whose id you have seen, or whose turn is closed.",
    ),
    Rule.DECISION_INVENTED: Told(
        Role.ENGINE,
        "turn.acted says that a decision was played, but none was made for this turn.",
        "Say by: engine for what the engine does itself. Where that is a timer which acts for"
        " players: leave it to decision.made.",
    ),
    Rule.PLAYERS_DIFFER: Told(
        Role.BOTH,
        "The gateway and the engine never mean the same player by a seat: so nobody who is lost is"
        " known to be, and his turn is decided as if he were there.",
        "Use the same player_id, table_id and seat in both; seats count from 1.",
    ),
    Rule.SESSION_WITHOUT_END: Told(
        Role.GATEWAY,
        "While one session of a player is live he is connected: one that is never ended keeps his"
        " disconnections from being noticed.",
        "Publish player.disconnected for every socket that is lost, or sole: true with the new one,"
        " or gateway.reset when the gateway starts.",
    ),
    Rule.UNKNOWN_SESSION: Told(
        Role.GATEWAY,
        "A loss counts for the session that it names: one that was never connected ends nothing,"
        " and the player stays connected.",
        "Publish player.connected for every new socket, also where a connection is resumed; and"
        " with its loss the same session_id, player_id, table and seat.",
    ),
    Rule.SESSION_UNTOLD: Told(
        Role.GATEWAY,
        "Who is back, and of whom nobody says so, counts as lost: his turns are decided as if he"
        " were away, and his next loss is not noticed.",
        "Publish player.connected for every new socket, also where a connection is resumed, and for"
        " every seat of its player. An engine that acts for him says by: engine.",
    ),
    Rule.SEAT_UNTOLD: Told(
        Role.GATEWAY,
        "Each seat knows the sessions that were told of it: at one where a player's was not told he"
        " is taken for connected, and his losses there are not noticed.",
        "Publish player.connected once for every seat of the player that the socket shows, at"
        " whatever table, and again when he takes another.",
    ),
    Rule.LOSS_UNTOLD: Told(
        Role.GATEWAY,
        "Each seat knows what was told of it: at one where a loss is not told the player stays"
        " connected, and his turns there are decided as if he were silent.",
        "Publish player.disconnected once for every seat at which the session was told: a loss at"
        " two tables is two events.",
    ),
    Rule.SOLE_UNTRUE: Told(
        Role.GATEWAY,
        "sole: true says that every other session of the player in this seat is dead. Of one that"
        " is not, he counts as lost when the new one ends, though he is there.",
        "Say sole: true only where the player's other sockets are closed, whichever gateway has"
        " them; otherwise leave it out, and publish player.disconnected for each.",
    ),
    Rule.SESSION_REUSED: Told(
        Role.GATEWAY,
        "A session is one socket: of one that has ended a late word can end the new one too.",
        "Make a new session_id for every socket.",
    ),
    Rule.SESSION_OF_TWO_SOURCES: Told(
        Role.GATEWAY,
        "Words of one session are ordered by their stamps, which is right by one clock only; and"
        " gateway.reset ends the sessions of its source.",
        "Let the gateway that has the socket say everything about it, under one source.",
    ),
    Rule.DISCONNECT_NOT_LATER: Told(
        Role.GATEWAY,
        "Within a session the newest time counts, and at equal times connected: a loss that is not"
        " stamped later than its connection has no effect.",
        "Name the socket that was lost, not the player's newest. If it is the newest: stamp its"
        " loss with the last sign of life, at least a millisecond after the connection.",
    ),
    Rule.LOSS_STAMPED_LATE: Told(
        Role.GATEWAY,
        "A ping is missed some time after the last sign of life. A loss that is stamped with when"
        " it was noticed seems to begin later than it did: then the player is decided for as if he"
        " had been there, and may lose his time to come back.",
        "Note when you have last heard of each socket (a pong, or any message), and stamp"
        " player.disconnected with that.",
    ),
    Rule.RESET_TOO_LATE: Told(
        Role.GATEWAY,
        "gateway.reset ends all sessions of its source that were heard of before it: players who"
        " were back by then count as lost, though they are there.",
        "Publish gateway.reset when the gateway starts, and stamp it so: before its first"
        " player.connected.",
    ),
    Rule.UNKNOWN_GATEWAY: Told(
        Role.GATEWAY,
        "gateway.reset ends the sessions of the source that it names: of one under which no session"
        " was told it ends none, and lost players stay connected.",
        "Name in gateway the source of your player.connected, letter by letter.",
    ),
}
"""What is told along with a finding of each rule."""
