# Grace budgets, use limits, away status and seat advice, under a fictional policy.
# Rows start with a time in seconds. See statecharts/policies/README.md for the format.
policy:
  name: limits
  grace: [{seconds: 30}]
  buffer_seconds: 0
  budget: {seconds: 40, per: hand}
  grace_uses_per_turn: 1
  away_status: check_else_fold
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
    decisions: [[40, all_in, {rule: all-in-protected}]]
  - name: second disconnect in a turn ends the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], turn_seconds: 10, protection_left: 0}]
      - [5, player.disconnected, {}]
      - [20, player.connected, {session_id: s2}]
      - [25, player.disconnected, {session_id: s2}]
    states:
      - [0, acting, 10]
      - [10, disconnection_grace, 40]
      - [20, returned, 40]
      - [25, disconnection_grace, 25]
      - [25, auto_action]
    decisions: [[25, fold, {rule: grace-expired}]]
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

  - name: player marked away gets immediate decisions until player.back
    events:
      - [0, player.away, {}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [11, turn.acted, {action: check, by: decision}]
      - [12, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
      - [13, turn.acted, {turn_id: h1-2, action: fold, by: decision}]
      - [14, player.back, {}]
      - [20, turn.started, {hand_id: h2, to_call: 0, contributed: 50, pots: [450]}]
    decisions:
      - [10, check, {rule: away-status, turn_id: h1-1}]
      - [12, fold, {rule: away-status, turn_id: h1-2}]
      - [40, check, {rule: turn-timeout, turn_id: h2-1}]
  - name: away status applies to the open turn, and an action clears it
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.away, {}]
      - [5, turn.acted, {action: call}]                  # at the same instant: in time
      - [10, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
      - [15, player.away, {}]
      - [20, turn.acted, {turn_id: h1-2, action: call}]   # too late, but clears the status
      - [30, turn.started, {turn_id: h1-3, to_call: 0, contributed: 50, pots: [450]}]
    states:
      - [0, acting, 20]
      - [5, acting, 5]
      - [5, idle]
      - [10, acting, 30]
      - [15, acting, 15]
      - [15, auto_action]
      - [20, idle]
      - [30, acting, 50]
      - [50, auto_action]
  - name: player.back at the same instant restores the turn timer
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.away, {}]
      - [5, player.back, {}]
    states: [[0, acting, 20], [5, acting, 5], [5, acting, 20], [20, buffer, 23], [23, auto_action]]
  - name: late player.away does not override a newer player.back
    events:
      - [5, player.back, {}]
      - [4, player.away, {arrives: 6}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
    states: [[10, acting, 30], [30, auto_action]]
  - name: another player's away status has no effect
    events:
      - [0, player.away, {player_id: p9}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
    states: [[10, acting, 30], [30, auto_action]]

  - name: advice is repeated only after the player has acted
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
      - [50, vacate, {when: hand_end}]
      - [120, sit_out]
      - [120, vacate]
  - name: an action outside any open turn clears the away status
    events:
      - [0, player.away, {}]
      - [5, turn.acted, {turn_id: earlier}]
      - [10, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
    decisions: [[30, check, {rule: turn-timeout}]]
  - name: a decision that a fallback superseded uses no budget or protection
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], connected: false}]
      - [60, turn.acted, {action: fold, by: fallback}]
      - [100, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[50, all_in], [150, all_in]]
