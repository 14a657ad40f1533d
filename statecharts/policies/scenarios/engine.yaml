# A room whose engine has timers of its own: it is left the connected, and we decide for the others.
policy:
  name: engine
  grace: [{seconds: 15}]
  on_connected_timeout: engine
scenarios:
  - name: connected but silent, and no grace could follow - the engine's at the turn end
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [25, turn.acted, {action: check, by: engine}]
    states: [[0, acting, 20], [20, idle]]
    decisions: []
  - name: connected but silent with a bet to call - the engine's when the buffer is over
    events: [[0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]]
    states: [[0, acting, 20], [20, buffer, 23], [23, idle]]
    decisions: []
  - name: the time bank is used up before
    events: [[0, turn.started, {to_call: 0, contributed: 50, pots: [450], time_bank_seconds: 10}]]
    states: [[0, acting, 20], [20, time_bank, 30], [30, idle]]
    time_bank_used: [[30, 10]]
    decisions: []
  - name: away at the turn end, he is decided for
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: also when he has come back, since he has had the room's extra time
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: a discard of one who is connected is the engine's
    events: [[0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]]
    states: [[0, discarding, 20], [20, idle]]
    decisions: []
  - name: a discard of one who is away is not
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
      - [5, player.disconnected, {}]
    decisions: [[20, discard, {rule: rightmost-card, card: 7c}]]
