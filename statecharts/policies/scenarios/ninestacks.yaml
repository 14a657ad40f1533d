# 9stacks cash games.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: ninestacks
scenarios:
  - name: player is folded 75 s after the end of the turn
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 95], [95, auto_action]]
    decisions: [[95, fold, {rule: grace-expired}]]
  - name: pot size does not change the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [90000]}]
      - [5, player.disconnected, {}]
    decisions: [[95, fold, {rule: grace-expired}]]
  - name: grace period does not require money in the pot
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [150]}]
      - [5, player.disconnected, {}]
    decisions: [[95, fold, {rule: grace-expired}]]
  - name: time bank runs before the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [150], time_bank_seconds: 15}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, time_bank, 35], [35, disconnection_grace, 110], [110, auto_action]]
    decisions: [[110, fold, {rule: grace-expired}]]
  - name: time bank runs even if a check is available
    events:
      - [0, turn.started, {to_call: 0, pots: [150], time_bank_seconds: 15}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, time_bank, 35], [35, disconnection_grace, 110], [110, auto_action]]
    decisions: [[110, fold, {rule: no-free-check}]]
  - name: reconnected player has the rest of the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [60, player.connected, {session_id: s2}]
      - [94, turn.acted, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 95], [60, returned, 95], [94, idle]]
    decisions: []
  - name: player is folded even if a check is available
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 95], [95, auto_action]]
    decisions: [[95, fold, {rule: no-free-check}]]
  - name: connected player who times out is checked if possible
    events: [[0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]]
    decisions: [[23, check, {rule: turn-timeout}]]
  - name: with timer-only turned off, a tournament is not covered
    events: [[0, turn.started, {to_call: 100, format: tournament, if_uncovered: null}]]
    uncovered: [[0, h1-1]]
    decisions: []
  - name: engine is advised to vacate a disconnected player's seat
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    advice: [[95, vacate, {when: at_once}]]
  - name: connected player who times out keeps the seat
    events: [[0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]]
    advice: []
