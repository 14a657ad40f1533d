# GridPoker tournaments.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: gridpoker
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
  - name: with timer-only turned off, a cash game is not covered
    events: [[0, turn.started, {to_call: 100, if_uncovered: null}]]
    uncovered: [[0, h1-1]]
    decisions: []
  - name: engine is advised to sit the player out
    events:
      - [0, turn.started, {format: tournament, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    advice: [[20, sit_out, {when: at_once}]]
  - name: player reconnects and acts before the turn ends
    events:
      - [0, turn.started, {format: tournament, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [12, player.connected, {session_id: s2}]
      - [15, turn.acted, {}]
    decisions: []
    advice: []
  - name: disconnected player gets no time bank
    events:
      - [0, turn.started, {format: tournament, to_call: 100, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: no-grace}]]
    time_bank_used: [[20, 0]]
