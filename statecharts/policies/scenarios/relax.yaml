# Relax Gaming cash games and tournaments.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: relax
scenarios:
  - name: player facing a bet is folded after 20 s
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 40], [40, auto_action]]
    decisions: [[40, fold, {rule: grace-expired}]]
  - name: grace period does not require money in the pot
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [150]}]
      - [5, player.disconnected, {}]
    decisions: [[40, fold, {rule: grace-expired}]]
  - name: player who can check is checked after the grace period
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 40], [40, auto_action]]
    decisions: [[40, check, {rule: check-after-grace}]]
  - name: disconnected player gets no time bank
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[40, fold, {rule: grace-expired}]]
    time_bank_used: [[40, 0]]
  - name: reconnected player has the rest of the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
      - [40, turn.acted, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 40], [30, returned, 40], [40, idle]]
    decisions: []
  - name: reconnected player who times out is checked if possible
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
    decisions: [[40, check, {rule: turn-timeout}]]
  - name: tournaments have the same rules
    events:
      - [0, turn.started, {format: tournament, to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[40, check, {rule: check-after-grace}]]
  - name: engine is advised to sit the player out after the hand
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    advice: [[40, sit_out, {when: hand_end}]]
  - name: a connected player's time bank runs
    events: [[0, turn.started, {time_bank_seconds: 10}]]
    time_bank_used: [[33, 10]]
