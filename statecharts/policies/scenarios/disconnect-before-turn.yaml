# A player disconnects before the turn, and the disconnect is reported again during it.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: away-before
  grace: [{seconds: 120}]
  grace_starts_at: disconnect
  buffer_seconds: 0
  disconnected_before_turn: no_grace
scenarios:
  - name: repeated disconnect of the same session gives no grace period
    events:
      - [0, player.connected, {}]
      - [1, player.disconnected, {}]
      - [100, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [115, player.disconnected, {}]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: disconnect of an unknown session gives no grace period
    events:
      - [0, player.connected, {}]
      - [1, player.disconnected, {}]
      - [100, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [115, player.disconnected, {session_id: s9}]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: reconnect and new disconnect during the turn give a grace period
    events:
      - [0, player.connected, {}]
      - [1, player.disconnected, {}]
      - [100, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [105, player.connected, {}]
      - [115, player.disconnected, {}]
    decisions: [[235, fold, {rule: grace-expired}]]
