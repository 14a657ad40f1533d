# Sportsbook.ag cash games.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: sportsbook
scenarios:
  - name: small pot gives a 30 s grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 50], [50, auto_action]]
    decisions: [[50, fold, {rule: grace-expired}]]
  - name: pot of exactly 100 big blinds gives 30 s
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [6000, 4000]}]
      - [5, player.disconnected, {}]
    decisions: [[50, fold, {rule: grace-expired}]]
  - name: pot above 100 big blinds gives 60 s
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [6000, 4001]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 80], [80, auto_action]]
    decisions: [[80, fold, {rule: grace-expired}]]
  - name: player with no money of their own in the pot gets no grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  - name: reconnected player has the rest of the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
      - [48, turn.acted, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 50], [30, returned, 50], [48, idle]]
    decisions: []
  - name: player is folded even if a check is available
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[50, fold, {rule: no-free-check}]]
  - name: with timer-only turned off, a tournament is not covered
    events: [[0, turn.started, {to_call: 100, format: tournament, if_uncovered: null}]]
    uncovered: [[0, h1-1]]
    decisions: []
  - name: engine is advised to sit the player out
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    advice: [[50, sit_out, {at_most_seconds: 600}]]
  - name: player with no money of their own in the pot is folded even if a check is available
    events:
      - [0, turn.started, {to_call: 0, contributed: 0, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: no-free-check}]]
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
