# Edge cases: late, reordered and unusual events.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: adda52
scenarios:
  - name: reconnect during the turn that is reported in the buffer keeps the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [19, player.connected, {session_id: s2, arrives: 21}]
    states: [[0, acting, 20], [20, buffer, 23], [21, returned, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: reconnect reported after the buffer does not revoke the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [19, player.connected, {session_id: s2, arrives: 23.1}]
    states: [[0, acting, 20], [20, buffer, 23], [23, disconnection_grace, 38], [23.1, returned, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: late disconnect of a live session during the buffer keeps the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [21, player.connected, {session_id: s2}]
      - [19.5, player.connected, {session_id: s3, arrives: 22}]
    states: [[0, acting, 20], [20, buffer, 23], [21, returned, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: disconnect dated exactly at the end of the turn gives a grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [20, player.disconnected, {arrives: 20.4}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: disconnect reported after a later gateway reset keeps its own time
    events:
      - [0, player.connected, {session_id: c1, source: /gateways/a}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [22, gateway.reset, {gateway: /gateways/a}]
      - [20, player.disconnected, {session_id: c1, source: /gateways/a, arrives: 22.5}]
    states: [[1, acting, 21], [21, buffer, 24], [22, buffer, 39], [39, disconnection_grace, 54], [54, auto_action]]
    decisions: [[54, fold, {rule: grace-expired}]]
  - name: late connect dated before a gateway reset does not open a session
    events:
      - [5, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
      - [9, gateway.reset, {gateway: /gateways/a}]
      - [8, player.connected, {session_id: c1, source: /gateways/a, arrives: 10}]
    decisions: [[43, check, {rule: check-available}]]
  - name: duplicate connect marked sole does not close newer sessions
    events:
      - [0, player.connected, {session_id: c1, sole: true}]
      - [1, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
      - [2, player.connected, {session_id: c2}]
      - [0, player.connected, {session_id: c1, sole: true, arrives: 3}]
      - [4, player.disconnected, {session_id: c1}]
    decisions: [[24, check, {rule: turn-timeout}]]
  - name: duplicate seat.vacated does not erase newer sessions
    events:
      - [0, player.connected, {session_id: c1}]
      - [5, seat.vacated, {source: /engine}]
      - [20, player.connected, {session_id: c2}]
      - [22, player.disconnected, {session_id: c2}]
      - [5, seat.vacated, {source: /engine, arrives: 23}]
      - [30, turn.started, {source: /engine, to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[50, check, {rule: check-available}]]
  - name: seat.vacated dated before the turn leaves the turn open
    events:
      - [5, turn.started, {source: /engine, to_call: 0, contributed: 50, pots: [150]}]
      - [6, player.disconnected, {source: /gateways/a}]
      - [4, seat.vacated, {source: /engine, arrives: 7}]
    states: [[5, acting, 25], [25, auto_action]]
    decisions: [[25, check, {rule: check-available}]]
  - name: late connect dated before seat.vacated does not reopen the session
    events:
      - [3, player.connected, {session_id: c1}]
      - [5, seat.vacated, {}]
      - [2, player.connected, {session_id: c1, arrives: 6}]
      - [7, turn.started, {connected: false, to_call: 0, contributed: 50, pots: [150]}]
    decisions: [[27, check, {rule: check-available}]]
  - name: duplicate table.closed does not affect later turns
    events:
      - [5, table.closed, {}]
      - [8, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, table.closed, {arrives: 9}]
      - [10, turn.acted, {}]
    states: [[8, acting, 28], [10, idle]]
    decisions: []
  - name: turn dated before the table closed is not opened
    events:
      - [5, table.closed, {}]
      - [4, turn.started, {to_call: 100, contributed: 50, pots: [150], arrives: 6}]
    states: []
    decisions: []
    refused: [[6, out-of-order]]
  - name: turn that arrives more than ten minutes late is refused
    events:
      - [0, turn.started, {turn_id: a, to_call: 0, arrives: 600}]
      - [0, turn.started, {turn_id: b, to_call: 0, arrives: 600.001}]
    refused: [[600.001, stale]]
    decisions: [[621, check, {turn_id: a}]]
  - name: turn id that is open at another seat is refused
    events:
      - [0, turn.started, {seat: 1, turn_id: a}]
      - [1, turn.started, {seat: 2, turn_id: a}]
    refused: [[1, turn-id-reused]]
    decisions: [[23, check, {seat: 1}]]
  - name: unknown types and invalid values are refused
    events:
      - [0, turn.exploded, {}]
      - [1, turn.started, {seat: 11}]
      - [2, turn.started, {policy: nobody}]
      - [3, turn.started, {kind: bluff}]
      - [4, card.chosen, {}]
    refused: [[0, unknown-type], [1, invalid], [2, invalid], [3, invalid], [4, invalid]]
  - name: unsupported discard variant is reported as uncovered in every turn
    events:
      - [0, turn.started, {turn_id: a, kind: discard, cards: [As, Kd, 7c, 2h], variant: irish}]
      - [30, turn.started, {turn_id: b, kind: discard, cards: [As, Kd, 7c, 2h], variant: irish}]
      - [60, turn.started, {turn_id: c, kind: discard, cards: [As, Kd, 7c], variant: Crazy Pineapple}]
    uncovered: [[0, a], [30, b]]
    decisions: [[83, discard, {turn_id: c, rule: rightmost-card}]]
  - name: a choice for another discard of the hand does not count for this one
    events:
      - [0, card.chosen, {card: Kd, turn_id: d2}]
      - [2, turn.started, {turn_id: d1, kind: discard, cards: [As, Kd, 7c]}]
    decisions: [[25, discard, {rule: rightmost-card, card: 7c}]]
  - name: card choice that arrives after the decision is ignored
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
      - [19, card.chosen, {card: Kd, arrives: 23.1}]
    decisions: [[23, discard, {rule: rightmost-card, card: 7c}]]
  - name: buffer is not counted as time bank use
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], time_bank_seconds: 10}]
      - [31, turn.acted, {}]
    states: [[0, acting, 20], [20, time_bank, 30], [30, buffer, 33], [31, idle]]
    time_bank_used: [[31, 10]]
    decisions: []
  - name: advance choice of a card not held falls back to the previous choice
    events:
      - [0, card.chosen, {card: Kd}]
      - [1, card.chosen, {card: 2h}]
      - [2, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
    decisions: [[25, discard, {rule: chosen-card, card: Kd}]]
  - name: duplicate card choice does not override a later one from another source
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
      - [3, card.chosen, {card: As, source: /gateways/a}]
      - [4, card.chosen, {card: Kd, source: /gateways/b}]
      - [3, card.chosen, {card: As, source: /gateways/a, arrives: 5}]
    decisions: [[23, discard, {rule: chosen-card, card: Kd}]]
  - name: event data is optional
    events:
      - [0, turn.started]
      - [5, table.closed]
    states: [[0, acting, 20], [5, idle]]
    decisions: []
  - name: a time bank may be longer than a day
    events:
      - [0, turn.started, {time_bank_seconds: 100000}]
    decisions: [[100023, check, {rule: turn-timeout}]]
  - name: announcing a live session again in the buffer is not a reconnect
    events:
      - [0, player.connected, {session_id: s1}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [22, player.connected, {session_id: s1}]
    decisions: [[23, fold, {rule: turn-timeout}]]
