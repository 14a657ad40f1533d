# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: house
  grace: []
  advice:
    - {advise: sit_out, after_decisions: 2, timeouts: all}
    - {advise: vacate, after_hands: 2}
scenarios:
  - name: each entry counts its own kind of timeouts
    events:
      - [-5, player.connected]
      - [0, turn.started]
      - [21, turn.acted]
      - [90, player.disconnected]
      - [100, turn.started, {hand_id: h2}]
      - [121, turn.acted, {hand_id: h2}]
      - [200, turn.started, {hand_id: h3}]
    advice: [[120, sit_out], [220, sit_out], [220, vacate]]
  - name: an action by the player resets the count of connected timeouts
    events:
      - [-5, player.connected]
      - [0, turn.started]
      - [21, turn.acted]
      - [100, turn.started, {hand_id: h2}]
      - [105, turn.acted, {hand_id: h2}]
      - [200, turn.started, {hand_id: h3}]
      - [221, turn.acted, {hand_id: h3}]
      - [300, turn.started, {hand_id: h4}]
    advice: [[320, sit_out]]
  - name: a cancelled turn is refunded, and earlier timeouts still count
    events:
      - [-5, player.connected]
      - [0, turn.started]
      - [21, turn.acted]
      - [100, turn.started, {hand_id: h2}]
      - [121, turn.cancelled, {hand_id: h2}]
      - [200, turn.started, {hand_id: h3}]
    advice: [[120, sit_out], [220, sit_out]]
