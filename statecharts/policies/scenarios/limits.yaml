# Grace budgets, use limits and seat advice, under a fictional policy.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: limits
  grace: [{seconds: 30}]
  buffer_seconds: 0
  budget: {seconds: 40, per: hand}
  all_in_protection: {uses: 1}
  advice:
    - {advise: sit_out, after_decisions: 2, at_most_seconds: 600}
    - {advise: vacate, after_hands: 2, when: hand_end}
scenarios:
  - name: budget is shared within a hand and resets for the next
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], turn_seconds: 10, protection_left: 0}]
      - [5, player.disconnected, {}]
      - [40, player.connected, {session_id: s2}]
      - [40, turn.acted, {action: call}]                # 30 seconds used
      - [50, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450], turn_seconds: 10, protection_left: 0}]
      - [55, player.disconnected, {session_id: s2}]
      - [71, turn.acted, {turn_id: h1-2, action: fold, by: decision}]
      - [80, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], turn_seconds: 10, protection_left: 0}]
    states:
      - [0, acting, 10]
      - [10, disconnection_grace, 40]
      - [40, returned, 40]
      - [40, idle]
      - [50, acting, 60]
      - [60, disconnection_grace, 70]
      - [70, auto_action]
      - [71, idle]
      - [80, acting, 90]
      - [90, disconnection_grace, 120]
      - [120, auto_action]
  - name: all-in protection applies after the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], turn_seconds: 10}]
      - [5, player.disconnected, {}]
    decisions: [[40, protect, {rule: all-in-protected}]]
  - name: pause is not charged to the budget
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], turn_seconds: 10, protection_left: 0}]
      - [5, player.disconnected, {}]
      - [20, table.paused, {}]
      - [120, table.resumed, {}]
      - [125, player.connected, {session_id: s2}]
      - [130, turn.acted, {action: call}]                # 20 seconds used
      - [150, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450], turn_seconds: 10, protection_left: 0}]
      - [155, player.disconnected, {session_id: s2}]
    decisions: [[180, fold, {turn_id: h1-2}]]

  - name: advice is repeated until the player acts
    events:
      - [0, player.disconnected, {}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [450], turn_seconds: 10}]
      - [21, turn.acted, {by: decision}]
      - [22, turn.started, {turn_id: h1-2, to_call: 0, contributed: 50, pots: [450], turn_seconds: 10}]
      - [33, turn.acted, {turn_id: h1-2, by: decision}]
      - [40, turn.started, {hand_id: h2, to_call: 0, contributed: 50, pots: [450], turn_seconds: 10}]
      - [51, turn.acted, {turn_id: h2-1, by: decision}]
      - [60, turn.started, {hand_id: h3, to_call: 0, contributed: 50, pots: [450], turn_seconds: 10}]
      - [71, turn.acted, {turn_id: h3-1, by: decision}]
      - [75, player.connected, {session_id: s2}]
      - [80, turn.started, {hand_id: h4, to_call: 0, contributed: 50, pots: [450], turn_seconds: 10}]
      - [85, turn.acted, {turn_id: h4-1}]
      - [86, player.disconnected, {session_id: s2}]
      - [90, turn.started, {hand_id: h5, to_call: 0, contributed: 50, pots: [450], turn_seconds: 10}]
      - [101, turn.acted, {turn_id: h5-1, by: decision}]
      - [110, turn.started, {hand_id: h6, to_call: 0, contributed: 50, pots: [450], turn_seconds: 10}]
    advice:
      - [32, sit_out, {when: at_once}]
      - [50, sit_out]
      - [50, vacate, {when: hand_end}]
      - [70, sit_out]
      - [70, vacate]
      - [120, sit_out]
      - [120, vacate]
  - name: an action in an uncovered turn resets the counts for advice
    events:
      - [0, turn.started, {connected: false}]
      - [21, turn.acted, {by: decision}]
      - [22, turn.started, {turn_id: h1-2, format: tournament, if_uncovered: null}]
      - [23, turn.acted, {turn_id: h1-2}]
      - [30, turn.started, {turn_id: h1-3, connected: false}]
    decisions: [[20, check], [50, check]]
    advice: []
  - name: a decision that a fallback superseded uses no budget or protection
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], connected: false}]
      - [60, turn.acted, {action: fold, by: fallback}]
      - [100, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[50, protect], [150, protect]]
  - name: a decision under a policy without advice does not count towards it
    events:
      - [0, turn.started, {connected: false, policy: adda52}]
      - [30, turn.started, {turn_id: h1-2, connected: false}]
    advice: []
  - name: a departure that the next turn has overtaken does not reset the counts for advice
    events:
      - [0, turn.started, {connected: false}]
      - [30, turn.started, {turn_id: h1-2, connected: false}]
      - [25, seat.vacated, {arrives: 35}]
    advice: [[50, sit_out]]
  - name: an action without `by` is the player's, even while another turn is decided
    events:
      - [0, turn.started, {connected: false}]
      - [21, turn.acted, {turn_id: other}]
      - [30, turn.started, {turn_id: h1-2, connected: false}]
    advice: []
  - name: a repeated action from before the first timeout does not reset the counts for advice
    events:
      - [0, turn.started]
      - [5, turn.acted]
      - [10, turn.started, {turn_id: h1-2, connected: false}]
      - [5, turn.acted, {arrives: 31}]
      - [40, turn.started, {turn_id: h1-3, connected: false}]
    advice: [[60, sit_out]]
