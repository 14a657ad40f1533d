# Minimal examples of presence and ordering bugs.
policy: adda52
scenarios:
  # Presence: "a word of it that is older [than the reset] and arrives later is dead too".
  - name: a dead gateway's session does not say that it is the only one
    events:
      - [0, player.connected, {session_id: b1, source: /gateway-b}]
      - [10, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [9, player.connected, {session_id: a1, sole: true, source: /gateway-a, arrives: 11}]
      - [12, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
    decisions: [[32, check, {rule: turn-timeout}]]
  - name: a session that is known dead does not say that it is the only one
    events:
      - [0, player.connected, {session_id: b1, source: /gateway-b}]
      - [8, player.disconnected, {session_id: a1, source: /gateway-a}]
      - [10, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [9, player.connected, {session_id: a1, sole: true, source: /gateway-a, arrives: 11}]
      - [12, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
    decisions: [[32, check, {rule: turn-timeout}]]
  # Reading 1: "away at the turn end ... by the stamps of the words", known when the buffer ends.
  - name: two resets of a gateway, the earlier one comes last
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], source: /engine}]
      - [1, player.connected, {session_id: a1, source: /gateway-a}]
      - [21, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [19, gateway.reset, {gateway: /gateway-a, source: /gateway-a, arrives: 22}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: a word older than two resets of its gateway was dead from the first
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], source: /engine}]
      - [10, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [21, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [9, player.connected, {session_id: a1, source: /gateway-a, arrives: 22}]
    decisions: [[38, fold, {rule: grace-expired}]]
  # Reading 7, and "words about a former player of the seat do not touch the present one".
  - name: the leaving of a former player leaves the present one his choice
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [-20, seat.vacated, {player_id: former, source: /engine, arrives: 1}]
      - [2, turn.started, {kind: discard, cards: [As, Kd, 7c], source: /engine}]
    decisions: [[22, discard, {rule: chosen-card, card: As}]]
  # "Applying one twice is applying it once."
  - name: a choice repeated beats no later one of another source
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [1, turn.started, {kind: discard, cards: [As, Kd, 7c], chosen: Kd, source: /engine}]
      - [0, card.chosen, {card: As, source: /gateway, arrives: 2}]
    decisions: [[21, discard, {rule: chosen-card, card: Kd}]]
  - name: a choice repeated from a clock that runs ahead
    events:
      - [0.3, card.chosen, {card: As, source: /gateway, arrives: 0}]
      - [1, turn.started, {kind: discard, cards: [As, Kd, 7c], chosen: Kd, source: /engine}]
      - [0.3, card.chosen, {card: As, source: /gateway, arrives: 2}]
    decisions: [[21, discard, {rule: chosen-card, card: Kd}]]
  - name: a choice repeated after the player has left
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [1, seat.vacated, {source: /engine}]
      - [0, card.chosen, {card: As, source: /gateway, arrives: 2}]
      - [3, turn.started, {kind: discard, cards: [As, Kd, 7c], player_id: new, source: /engine}]
    decisions: [[23, discard, {rule: rightmost-card, card: 7c}]]
  - name: a choice that is older than another of its source does not beat a third
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c], source: /engine}]
      - [5, card.chosen, {card: As, source: /gateway-a}]
      - [3, card.chosen, {card: Kd, source: /gateway-b, arrives: 6}]
      - [4, card.chosen, {card: 7c, source: /gateway-a, arrives: 7}]
    decisions: [[20, discard, {rule: chosen-card, card: Kd}]]
  - name: a card that the discard does not hold hides no earlier choice
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [1, card.chosen, {card: 2h, source: /gateway}]
      - [2, turn.started, {kind: discard, cards: [As, Kd, 7c], source: /engine}]
    decisions: [[22, discard, {rule: chosen-card, card: As}]]
  - name: a discard that the engine opens anew keeps the choice
    events:
      - [0, turn.started, {turn_id: a, kind: discard, cards: [As, Kd, 7c], source: /engine}]
      - [1, card.chosen, {card: As, source: /gateway}]
      - [5, turn.started, {turn_id: b, kind: discard, cards: [As, Kd, 7c], source: /engine}]
    decisions: [[25, discard, {turn_id: b, rule: chosen-card, card: As}]]
  # "Each at its own instant", and who was connected then is asked by the stamps.
  - name: a start that comes after its own end - lost after that end
    events:
      - [21, player.disconnected, {session_id: a1, source: /gateway-a}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], source: /engine, arrives: 22}]
    decisions: [[23, fold, {rule: turn-timeout}]]
  - name: a start that comes after its own end - back after that end
    events:
      - [0, player.disconnected, {session_id: a1, source: /gateway-a}]
      - [21, player.connected, {session_id: a2, source: /gateway-a}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], source: /engine, arrives: 22}]
    decisions: [[38, fold, {rule: turn-timeout}]]
  # "At most one decision.made per turn_id, for ever."
  - name: a start with a stamp of the future is decided once
    events:
      - [90000, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine, arrives: 0}]
      - [25, turn.acted, {source: /engine}]
      - [4000, player.connected, {seat: 9, source: /gateway-a}]
      - [90000, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine, arrives: 8000}]
    decisions: [[20, check, {rule: turn-timeout}]]
  # Reading 2: "Silent until the end: fold, rule turn-timeout if connected then".
  - name: an old leaving heard in the grace - connected at its end
    events:
      - [0, player.disconnected, {session_id: s1}]
      - [2, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [1, seat.vacated, {arrives: 30}]
    decisions: [[40, fold, {rule: turn-timeout}]]
  # The same; the table had no line for another player's word in a grace whose player is connected.
  - name: a start that comes after its own end - back after that end, then a word about another
    events:
      - [20, player.connected, {source: /gateway-a}]
      - [0, turn.started, {turn_seconds: 15, connected: false, to_call: 100, contributed: 50, pots: [150], source: /engine, arrives: 21}]
      - [22, player.disconnected, {source: /gateway-a, player_id: p2, session_id: s9}]
    states: [[21, acting, 15], [15, buffer, 18], [18, disconnection_grace, 33], [22, returned, 33], [33, auto_action]]
    decisions: [[33, fold, {rule: turn-timeout}]]
  # Pauses: "of one source the latest `time` counts"; a word of another does not make it be forgotten.
  - name: an older word of an engine on a pause, after another engine's
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
      - [5, table.paused, {source: /engine}]
      - [6, table.resumed, {source: /engine}]
      - [7, table.resumed, {source: /engine-2}]
      - [5, table.paused, {source: /engine, arrives: 8}]
    states: [[0, acting, 20], [5, acting], [6, acting, 21], [21, auto_action]]
  # "`table.closed` ends a pause", also for a turn that its own engine has started later.
  - name: a table that was paused closes, and a later turn is heard of before that
    events:
      - [0, table.paused, {source: /engine}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
      - [9, table.closed, {source: /engine, arrives: 12}]
    states: [[10, acting], [12, acting, 32], [32, auto_action]]
  # "A pause is charged neither to the time bank nor to a budget", although it is not over.
  - name: a turn is closed while the table is paused and his time bank stands still
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [150], time_bank_seconds: 10}]
      - [22, table.paused, {}]
      - [60, turn.acted, {}]
    states: [[0, acting, 20], [20, time_bank, 30], [22, time_bank], [60, idle]]
    time_bank_used: [[60, 2]]
