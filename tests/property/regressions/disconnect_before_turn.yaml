# A player disconnects before the turn, and the disconnect is reported again during it.
policy:
  name: away-before
  grace: [{seconds: 120}]
  grace_starts_at: loss
  buffer_seconds: 0
  disconnected_before_turn: no_grace
scenarios:
  - name: the same session
    events:
      - [0, player.connected, {}]
      - [1, player.disconnected, {}]
      - [100, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [115, player.disconnected, {}]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: a session that nobody has heard of
    events:
      - [0, player.connected, {}]
      - [1, player.disconnected, {}]
      - [100, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [115, player.disconnected, {session_id: s9}]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: who was back in his turn and is lost again has left during it
    events:
      - [0, player.connected, {}]
      - [1, player.disconnected, {}]
      - [100, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [105, player.connected, {}]
      - [115, player.disconnected, {}]
    decisions: [[235, fold, {rule: grace-expired}]]
