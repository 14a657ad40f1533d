# Limits that apply across turns.
# Rows start with a time in seconds. See statecharts/policies/README.md for the format.
policy:
  name: hand-budget
  grace: [{seconds: 30}]
  buffer_seconds: 0
  budget: {seconds: 40, per: hand}
  away_status: check_else_fold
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
  - name: late seat.vacated keeps a newer away status
    events:
      - [3, player.away, {source: /gateway}]
      - [1, seat.vacated, {arrives: 4}]
      - [5, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
    decisions: [[5, check]]
  - name: late player.away dated before the player's action is ignored
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [6, turn.acted, {}]
      - [5, player.away, {arrives: 7}]
      - [10, turn.started, {turn_id: h1-2, to_call: 0, contributed: 50, pots: [450]}]
    states: [[0, acting, 20], [6, idle], [10, acting, 30], [30, auto_action]]
  - name: closing the table during a grace period resets the budget
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [45, table.closed, {}]                           # 25 seconds used
      - [46, player.disconnected, {session_id: s2}]
      - [50, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[100, fold, {turn_id: h1-2}]]
