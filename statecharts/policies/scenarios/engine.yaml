# The engine handles timeouts of connected players; seatwarden handles disconnected players.
# Rows start with a time in seconds. See statecharts/policies/README.md for the format.
policy:
  name: engine
  grace: [{seconds: 15}]
  on_connected_timeout: engine
scenarios:
  - name: connected player who can check is left to the engine after the buffer
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [25, turn.acted, {action: check, by: engine}]
    states: [[0, acting, 20], [20, buffer, 23], [23, idle]]
    decisions: []
  - name: connected player facing a bet is left to the engine after the buffer
    events: [[0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]]
    states: [[0, acting, 20], [20, buffer, 23], [23, idle]]
    decisions: []
  - name: time bank runs before the turn is left to the engine
    events: [[0, turn.started, {to_call: 0, contributed: 50, pots: [450], time_bank_seconds: 10}]]
    states: [[0, acting, 20], [20, time_bank, 30], [30, buffer, 33], [33, idle]]
    time_bank_used: [[33, 10]]
    decisions: []
  - name: disconnected player gets a decision
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: player who reconnects during the grace period gets a decision
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: connected player's discard is left to the engine
    events: [[0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]]
    states: [[0, discarding, 20], [20, buffer, 23], [23, idle]]
    decisions: []
  - name: disconnected player's discard gets a decision
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
      - [5, player.disconnected, {}]
    decisions: [[20, discard, {rule: rightmost-card, card: 7c}]]
