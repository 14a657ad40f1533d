# A turn timer, a time bank and a buffer, with no grace period.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: timer-only
x-values:
  - &bet {format: tournament, to_call: 100, contributed: 50, pots: [450]}
  - &start [0, turn.started, *bet]
  - &start-with-bank [0, turn.started, {<<: *bet, time_bank_seconds: 10}]
  - &cards {format: tournament, kind: discard, cards: [As, Kd, 7c]}
  - &connect [-5, player.connected, {source: /g1}]
scenarios:
  - name: connected player gets the time bank and then the buffer
    events: [*start-with-bank]
    states: [[0, acting, 20], [20, time_bank, 30], [30, buffer, 33], [33, auto_action]]
    decisions: [[33, fold, {rule: turn-timeout}]]
    time_bank_used: [[33, 10]]
    advice: []
  - name: disconnected player gets the time bank but no buffer
    events: [*start-with-bank, [5, player.disconnected]]
    states: [[0, acting, 20], [20, time_bank, 30], [30, auto_action]]
    decisions: [[30, fold, {rule: no-grace}]]
    time_bank_used: [[30, 10]]
  - name: disconnected player in a cash game is checked
    events: [[0, turn.started, {<<: *bet, format: cash, to_call: 0}], [5, player.disconnected]]
    decisions: [[20, check, {rule: check-available}]]
  - name: action that arrives in the buffer counts
    events: [*start, [19.9, turn.acted, {arrives: 22.9}]]
    decisions: []
  - name: disconnect that is reported in the buffer does not move its end
    events: [*start, [19, player.disconnected, {arrives: 21}]]
    states: [[0, acting, 20], [20, buffer, 23], [23, auto_action]]
    decisions: [[23, fold, {rule: no-grace}]]
  - name: reconnecting in the buffer gains no time
    events:
      - *start
      - [21, player.disconnected]
      - [22, player.connected, {session_id: s2}]
      - [22.9, player.connected, {session_id: s3}]
    states: [[0, acting, 20], [20, buffer, 23], [23, auto_action]]
    decisions: [[23, fold, {rule: turn-timeout}]]
  - name: gateway restart stops the clock, and the time bank is free
    events: [*connect, *start-with-bank, [5, gateway.reset, {gateway: /g1, source: /g1}]]
    decisions: [[48, fold, {rule: no-grace}]]
    time_bank_used: [[48, 0]]
  - name: gateway crash at the end of the turn is detected in the buffer
    events:
      - *connect
      - *start
      - [19.9, gateway.heartbeat, {ttl_seconds: 2.5, source: /g1}]
      - [30, player.connected, {session_id: s2, source: /g2}]
      - [37, turn.acted, {by: player}]
    decisions: []
  - name: bring-in is posted
    events: [[0, turn.started, {format: tournament, kind: bring_in}]]
    decisions: [[23, post, {rule: bring-in-posted}]]
  - name: disconnected player stands pat after the time bank
    events: [[0, turn.started, {kind: draw, time_bank_seconds: 10}], [5, player.disconnected]]
    decisions: [[30, stand_pat, {rule: stood-pat}]]
  - name: card that is chosen in the buffer is discarded
    events: [[0, turn.started, {<<: *cards, variant: Pineapple}], [21, card.chosen, {card: Kd}]]
    decisions: [[23, discard, {rule: chosen-card, card: Kd}]]
  - name: a disconnected player's latest card choice counts
    events: [[0, turn.started, {<<: *cards, chosen: As}], [4, card.chosen, {card: Kd}], [5, player.disconnected]]
    decisions: [[20, discard, {rule: chosen-card, card: Kd}]]
  - name: discard in another game is not covered
    events: [[0, turn.started, {<<: *cards, variant: Irish}]]
    uncovered: [[0, h1-1]]
