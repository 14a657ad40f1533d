# Late and duplicate events from sources with different clocks.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: event-order
  grace: [{seconds: 120}]
  grace_starts_at: disconnect
  grace_eligibility: nothing
  buffer_seconds: 0
  budget: {seconds: 120, per: table}
  advice: [{advise: sit_out, after_decisions: 2}]
scenarios:
  - name: duplicate pause is ignored after another source resumes the table
    events:
      - [5, table.paused, {source: /e1}]
      - [10, table.resumed, {source: /e2}]
      - [20, turn.started, {}]
      - [5, table.paused, {source: /e1, arrives: 22}]
    decisions: [[40, check]]
  - name: duplicate pause is ignored after the table closes
    events:
      - [5, table.paused, {}]
      - [10, table.closed, {}]
      - [20, turn.started, {}]
      - [5, table.paused, {arrives: 22}]
    decisions: [[40, check]]
  - name: pause stops a grace period that started at the disconnect
    events:
      - [0, turn.started, {to_call: 100, pots: [300]}]
      - [5, player.disconnected, {}]
      - [10, table.paused, {}]
      - [210, table.resumed, {}]
    decisions: [[325, fold, {rule: grace-expired}]]
  - name: paused time is not charged when the player acts during the pause
    events:
      - [0, turn.started, {to_call: 100, pots: [300]}]
      - [5, player.disconnected, {}]
      - [45, table.paused, {}]
      - [1000, player.connected, {session_id: s2}]
      - [1001, turn.acted, {}]
      - [1002, table.resumed, {}]
      - [1100, turn.started, {turn_id: x2, to_call: 100, pots: [300]}]
      - [1101, player.disconnected, {session_id: s2}]
    decisions: [[1181, fold, {turn_id: x2}]]
  - name: budget is charged up to the action's date, without time in transit
    events:
      - [0, turn.started, {to_call: 100, pots: [300]}]
      - [5, player.disconnected, {}]
      - [85, player.connected, {session_id: s2}]
      - [86, turn.acted, {arrives: 96}]
      - [100, turn.started, {turn_id: x2, to_call: 100, pots: [300]}]
      - [101, player.disconnected, {session_id: s2}]
    decisions: [[140, fold, {turn_id: x2}]]
  - name: resume takes effect on arrival
    events:
      - [0, turn.started, {}]
      - [10, table.paused, {}]
      - [15, table.resumed, {arrives: 60}]
    states: [[0, acting, 20], [10, acting], [60, acting, 70], [70, auto_action]]
  - name: action outside an open turn resets the count for seat advice
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {turn_seconds: 5}]
      - [6, turn.acted, {by: decision}]
      - [7, turn.acted, {turn_id: x2}]
      - [10, turn.started, {turn_id: x3, turn_seconds: 5}]
      - [16, turn.acted, {turn_id: x3, by: decision}]
      - [7, turn.acted, {turn_id: x2, arrives: 17}]      # duplicate
      - [20, turn.started, {turn_id: x4, turn_seconds: 5}]
    advice: [[25, sit_out]]
  - name: duplicate extension is still detected after 17 extensions
    events:
      - [0, turn.started, {turn_seconds: 100}]
      - [1, turn.extended, {seconds: 1}]
      - [2, turn.extended, {seconds: 1}]
      - [3, turn.extended, {seconds: 1}]
      - [4, turn.extended, {seconds: 1}]
      - [5, turn.extended, {seconds: 1}]
      - [6, turn.extended, {seconds: 1}]
      - [7, turn.extended, {seconds: 1}]
      - [8, turn.extended, {seconds: 1}]
      - [9, turn.extended, {seconds: 1}]
      - [10, turn.extended, {seconds: 1}]
      - [11, turn.extended, {seconds: 1}]
      - [12, turn.extended, {seconds: 1}]
      - [13, turn.extended, {seconds: 1}]
      - [14, turn.extended, {seconds: 1}]
      - [15, turn.extended, {seconds: 1}]
      - [16, turn.extended, {seconds: 1}]
      - [17, turn.extended, {seconds: 1}]
      - [1, turn.extended, {seconds: 1, arrives: 18}]
    decisions: [[117, check]]
