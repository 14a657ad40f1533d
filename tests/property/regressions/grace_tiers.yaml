# Budget charges when the grace period is shorter than the budget.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: short-grace
  grace: [{seconds: 20}]
  grace_starts_at: disconnect
  grace_eligibility: nothing
  buffer_seconds: 0
  budget: {seconds: 50, per: table}
scenarios:
  # One disconnect costs at most 20 seconds, however long before the turn it happened.
  - name: grace period that expires before the end of the turn is charged once
    events:
      - [0, player.disconnected, {}]
      - [100, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [121, turn.acted, {by: decision}]                 # 20 of 50 used
      - [130, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [151, turn.acted, {turn_id: h2-1, by: decision}]  # same disconnect: no charge
      - [160, player.connected, {session_id: s2}]
      - [165, turn.started, {hand_id: h3, to_call: 100, contributed: 50, pots: [450]}]
      - [184, player.disconnected, {session_id: s2}]      # until 204: 40 of 50 used
      - [205, turn.acted, {turn_id: h3-1, by: decision}]
      - [210, player.connected, {session_id: s3}]
      - [215, turn.started, {hand_id: h4, to_call: 100, contributed: 50, pots: [450]}]
      - [234, player.disconnected, {session_id: s3}]      # 10 are left
    decisions:
      - [120, fold, {rule: grace-used-up, turn_id: h1-1}]
      - [150, fold, {rule: grace-used-up, turn_id: h2-1}]
      - [204, fold, {rule: grace-expired, turn_id: h3-1}]
      - [244, fold, {rule: grace-expired, turn_id: h4-1}]
