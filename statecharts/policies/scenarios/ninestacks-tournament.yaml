# 9stacks tournaments.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: ninestacks-tournament
scenarios:
  - name: player facing a bet is folded at the end of the turn
    events:
      - [0, turn.started, {format: tournament, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, auto_action]]
    decisions: [[20, fold, {rule: no-grace}]]
  - name: player who can check is checked at the end of the turn
    events:
      - [0, turn.started, {format: tournament, to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, check, {rule: check-available}]]
  - name: the time bank is used up first
    events:
      - [0, turn.started, {format: tournament, to_call: 100, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, time_bank, 50], [50, auto_action]]
    decisions: [[50, fold, {rule: no-grace}]]
    time_bank_used: [[50, 30]]
  - name: player reconnects during the time bank and acts
    events:
      - [0, turn.started, {format: tournament, to_call: 100, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
      - [40, player.connected, {session_id: s2}]
      - [45, turn.acted, {}]
    decisions: []
    time_bank_used: [[45, 25]]
  - name: same rules apply in the next hand
    events:
      - [0, turn.started, {format: tournament, to_call: 100, pots: [450]}]
      - [5, player.disconnected, {}]
      - [25, turn.acted, {by: decision}]
      - [60, turn.started, {format: tournament, hand_id: h2, to_call: 0, pots: [150]}]
    decisions: [[20, fold, {rule: no-grace}], [80, check, {rule: check-available}]]
  - name: with timer-only turned off, a cash game is not covered
    events: [[0, turn.started, {to_call: 100, if_uncovered: null}]]
    uncovered: [[0, h1-1]]
    decisions: []
  - name: disconnected player is never removed from the table
    events:
      - [0, player.disconnected, {}]
      - [10, turn.started, {format: tournament, to_call: 100, pots: [450]}]
      - [31, turn.acted, {by: decision}]
      - [60, turn.started, {format: tournament, hand_id: h2, to_call: 100, pots: [450]}]
      - [81, turn.acted, {turn_id: h2-1, by: decision}]
      - [110, turn.started, {format: tournament, hand_id: h3, to_call: 0, pots: [450]}]
    decisions:
      - [30, fold, {turn_id: h1-1, rule: no-grace}]
      - [80, fold, {turn_id: h2-1, rule: no-grace}]
      - [130, check, {turn_id: h3-1, rule: check-available}]
    advice: []
