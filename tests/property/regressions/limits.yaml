# Limits that apply across turns.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: hand-budget
  grace: [{seconds: 30}]
  buffer_seconds: 0
  budget: {seconds: 40, per: hand}
scenarios:
  - name: paused time is not charged when the turn closes during the pause
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [25, table.paused, {}]
      - [45, turn.acted, {by: engine}]                   # 5 seconds used
      - [46, table.resumed, {}]
      - [50, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[100, fold, {turn_id: h1-2, rule: grace-expired}]]
  - name: leaving and retaking the seat does not reset the hand's budget
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [51, turn.acted, {by: decision}]                 # 30 seconds used
      - [51, seat.vacated, {}]
      - [52, player.disconnected, {session_id: s2}]
      - [53, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[50, fold, {turn_id: h1-1}], [83, fold, {turn_id: h1-2}]]
  - name: closing the table during a grace period resets the budget
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [45, table.closed, {}]                           # 25 seconds used
      - [46, player.disconnected, {session_id: s2}]
      - [50, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[100, fold, {turn_id: h1-2}]]
