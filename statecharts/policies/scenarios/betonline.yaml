# BetOnline cash games.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: betonline
scenarios:
  - name: player facing a bet is folded after 30 s
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 50], [50, auto_action]]
    decisions: [[50, fold, {rule: grace-expired}]]
  - name: player who can check is checked after 30 s
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 50], [50, auto_action]]
    decisions: [[50, check, {rule: check-after-grace}]]
  - name: player with no money of their own in the pot is folded without a grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  - name: player with no money of their own in the pot is checked without a grace period
    events:
      - [0, turn.started, {to_call: 0, contributed: 0, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, check, {rule: check-available}]]
  - name: reconnected player has the rest of the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [49, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, disconnection_grace, 50], [49, returned, 50], [50, auto_action]]
    decisions: [[50, fold, {rule: turn-timeout}]]
  - name: with timer-only turned off, a tournament is not covered
    events: [[0, turn.started, {to_call: 100, format: tournament, if_uncovered: null}]]
    uncovered: [[0, h1-1]]
    decisions: []
  - name: reconnected player who times out is checked if possible
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
    decisions: [[50, check, {rule: turn-timeout}]]
  - name: time bank runs before the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, time_bank, 50], [50, disconnection_grace, 80], [80, auto_action]]
    time_bank_used: [[80, 30]]
  - name: disconnected player with no money of their own in the pot gets no time bank
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
    time_bank_used: [[20, 0]]
  - name: late extension applies to a disconnected player without a buffer
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {session_id: s1}]
      - [19, turn.extended, {seconds: 5, arrives: 21}]
    decisions: [[55, fold, {rule: grace-expired}]]
