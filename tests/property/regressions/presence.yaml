# Minimal examples of presence and ordering bugs.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: adda52
scenarios:
  # A connect with `sole: true` closes the player's other sessions, unless it is obsolete.
  - name: connect dated before a gateway reset does not close other sessions
    events:
      - [0, player.connected, {session_id: b1, source: /gateway-b}]
      - [10, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [9, player.connected, {session_id: a1, sole: true, source: /gateway-a, arrives: 11}]
      - [12, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
    decisions: [[35, check, {rule: turn-timeout}]]
  - name: reconnect dated before a gateway reset does not close other sessions
    events:
      - [0, player.connected, {session_id: b1, source: /gateway-b}]
      - [8, player.disconnected, {session_id: a1, source: /gateway-a}]
      - [10, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [9, player.connected, {session_id: a1, sole: true, source: /gateway-a, arrives: 11}]
      - [12, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
    decisions: [[35, check, {rule: turn-timeout}]]
  # Event times determine whether the player was connected at the end of the turn.
  - name: earlier of two gateway resets counts even if it arrives last
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], source: /engine}]
      - [1, player.connected, {session_id: a1, source: /gateway-a}]
      - [21, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [19, gateway.reset, {gateway: /gateway-a, source: /gateway-a, arrives: 22}]
    decisions: [[53, fold, {rule: grace-expired}]]
  - name: session older than two gateway resets ended at the first
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], source: /engine}]
      - [10, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [21, gateway.reset, {gateway: /gateway-a, source: /gateway-a}]
      - [9, player.connected, {session_id: a1, source: /gateway-a, arrives: 22}]
    decisions: [[53, fold, {rule: grace-expired}]]
  # Session order. The rule is `check-available` only for a disconnected player.
  - name: disconnect that overtakes a connect with the same time ends the session
    events:
      - [5, player.disconnected, {}]
      - [5, player.connected, {arrives: 6}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[30, check, {rule: check-available}]]
  - name: duplicate connect does not undo a disconnect dated before it
    events:
      - [5, player.connected, {}]
      - [4, player.disconnected, {arrives: 6}]
      - [5, player.connected, {arrives: 7}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[30, check, {rule: check-available}]]
  - name: duplicate disconnect does not end a reopened session
    events:
      - [2, player.disconnected, {}]
      - [3, player.connected, {}]
      - [4, player.disconnected, {}]
      - [5, player.connected, {}]
      - [2, player.disconnected, {arrives: 6}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[33, check, {rule: turn-timeout}]]
  - name: new disconnect with an old date ends a reopened session
    events:
      - [3, player.disconnected, {}]
      - [5, player.connected, {}]
      - [2, player.disconnected, {arrives: 6}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[30, check, {rule: check-available}]]
  - name: late connect marked sole keeps a newer session on its gateway
    events:
      - [5, player.connected, {session_id: b}]
      - [3, player.connected, {session_id: a, sole: true, arrives: 6}]
      - [4, player.disconnected, {session_id: a, arrives: 7}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[33, check, {rule: turn-timeout}]]
  - name: session reopens in the same second as a gateway reset
    events:
      - [1, player.connected, {source: /gateway}]
      - [5, gateway.reset, {gateway: /gateway}]
      - [5, player.connected, {source: /gateway}]
      - [5, gateway.reset, {gateway: /gateway, arrives: 6}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[33, check, {rule: turn-timeout}]]
  - name: late table.closed keeps a newer disconnect from another source
    events:
      - [3, player.disconnected, {source: /gateway}]
      - [1, table.closed, {arrives: 4}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[30, check, {rule: check-available}]]
  - name: late seat.vacated keeps a newer connect whose disconnect is dated earlier
    events:
      - [3, player.connected, {source: /gateway}]
      - [1, player.disconnected, {source: /gateway, arrives: 4}]
      - [2, seat.vacated, {arrives: 5}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[30, check, {rule: check-available}]]
  - name: duplicate disconnect does not restore a session after a departure
    events:
      - [1, player.disconnected, {source: /gateway}]
      - [2, seat.vacated, {}]
      - [1, player.disconnected, {source: /gateway, arrives: 3}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[33, check, {rule: turn-timeout}]]
  # Card choices.
  - name: previous occupant's seat.vacated keeps the current player's choice
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [-20, seat.vacated, {player_id: former, source: /engine, arrives: 1}]
      - [2, turn.started, {kind: discard, cards: [As, Kd, 7c], source: /engine}]
    decisions: [[25, discard, {rule: chosen-card, card: As}]]
  - name: duplicate choice does not override a later one from another source
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [1, turn.started, {kind: discard, cards: [As, Kd, 7c], chosen: Kd, source: /engine}]
      - [0, card.chosen, {card: As, source: /gateway, arrives: 2}]
    decisions: [[24, discard, {rule: chosen-card, card: Kd}]]
  - name: duplicate choice from a fast clock is ignored
    events:
      - [0.3, card.chosen, {card: As, source: /gateway, arrives: 0}]
      - [1, turn.started, {kind: discard, cards: [As, Kd, 7c], chosen: Kd, source: /engine}]
      - [0.3, card.chosen, {card: As, source: /gateway, arrives: 2}]
    decisions: [[24, discard, {rule: chosen-card, card: Kd}]]
  - name: duplicate choice is ignored after the player leaves
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [1, seat.vacated, {source: /engine}]
      - [0, card.chosen, {card: As, source: /gateway, arrives: 2}]
      - [3, turn.started, {kind: discard, cards: [As, Kd, 7c], player_id: new, source: /engine}]
    decisions: [[26, discard, {rule: rightmost-card, card: 7c}]]
  - name: superseded choice does not override one from another source
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c], source: /engine}]
      - [5, card.chosen, {card: As, source: /gateway-a}]
      - [3, card.chosen, {card: Kd, source: /gateway-b, arrives: 6}]
      - [4, card.chosen, {card: 7c, source: /gateway-a, arrives: 7}]
    decisions: [[23, discard, {rule: chosen-card, card: Kd}]]
  - name: choice of a card not held does not replace an earlier choice
    events:
      - [0, card.chosen, {card: As, source: /gateway}]
      - [1, card.chosen, {card: 2h, source: /gateway}]
      - [2, turn.started, {kind: discard, cards: [As, Kd, 7c], source: /engine}]
    decisions: [[25, discard, {rule: chosen-card, card: As}]]
  - name: restarted discard keeps the choice
    events:
      - [0, turn.started, {turn_id: a, kind: discard, cards: [As, Kd, 7c], source: /engine}]
      - [1, card.chosen, {card: As, source: /gateway}]
      - [5, turn.started, {turn_id: b, kind: discard, cards: [As, Kd, 7c], source: /engine}]
    decisions: [[28, discard, {turn_id: b, rule: chosen-card, card: As}]]
  # turn.started arrives after the turn has already ended.
  # A turn never gets a second decision.
  - name: duplicate of a future-dated turn is ignored
    events:
      - [90000, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine, arrives: 0}]
      - [25, turn.acted, {source: /engine}]
      - [4000, player.connected, {seat: 9, source: /gateway-a}]
      - [90000, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine, arrives: 8000}]
    decisions: [[23, check, {rule: turn-timeout}]]
  # A player with no known sessions counts as connected.
  - name: late seat.vacated during the grace period erases older sessions
    events:
      - [0, player.disconnected, {session_id: s1}]
      - [2, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [1, seat.vacated, {arrives: 30}]
    decisions: [[40, fold, {rule: turn-timeout}]]
  # The player is already connected when the grace period starts.
  # Pauses.
  - name: duplicate pause is ignored after two engines resume the table
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
      - [5, table.paused, {source: /engine}]
      - [6, table.resumed, {source: /engine}]
      - [7, table.resumed, {source: /engine-2}]
      - [5, table.paused, {source: /engine, arrives: 8}]
    states: [[0, acting, 20], [5, acting], [6, acting, 21], [21, buffer, 24], [24, auto_action]]
  - name: late table.closed ends the pause for a newer turn
    events:
      - [0, table.paused, {source: /engine}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [150], source: /engine}]
      - [9, table.closed, {source: /engine, arrives: 12}]
    states: [[10, acting], [12, acting, 32], [32, buffer, 35], [35, auto_action]]
  - name: paused time is not charged to the time bank when the turn closes
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [150], time_bank_seconds: 10}]
      - [22, table.paused, {}]
      - [60, turn.acted, {}]
    states: [[0, acting, 20], [20, time_bank, 30], [22, time_bank], [60, idle]]
    time_bank_used: [[60, 2]]
