# Sportsbook.ag tournaments.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: sportsbook-tournament
scenarios:
  - name: player is folded at the end of the turn regardless of the pot
    events:
      - [0, turn.started, {format: tournament, to_call: 100, contributed: 5000, pots: [90000]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, auto_action]]
    decisions: [[20, fold, {rule: no-grace}]]
  - name: player is folded even if a check is available
    events:
      - [0, turn.started, {format: tournament, to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: no-free-check}]]
  - name: disconnected player gets no time bank
    events:
      - [0, turn.started, {format: tournament, to_call: 100, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: no-grace}]]
    time_bank_used: [[20, 0]]
  - name: player reconnects and acts before the turn ends
    events:
      - [0, turn.started, {format: tournament, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [12, player.connected, {session_id: s2}]
      - [15, turn.acted, {}]
    decisions: []
  - name: disconnected player is folded in every hand but keeps the seat
    events:
      - [0, player.disconnected, {}]
      - [10, turn.started, {format: tournament, to_call: 50, contributed: 50, pots: [150]}]
      - [31, turn.acted, {by: decision}]
      - [60, turn.started, {format: tournament, hand_id: h2, to_call: 0, contributed: 100, pots: [150]}]
      - [81, turn.acted, {turn_id: h2-1, by: decision}]
      - [110, turn.started, {format: tournament, hand_id: h3, to_call: 100, pots: [150]}]
    decisions:
      - [30, fold, {turn_id: h1-1, rule: no-grace}]
      - [80, fold, {turn_id: h2-1, rule: no-free-check}]
      - [130, fold, {turn_id: h3-1, rule: no-grace}]
    advice: []
  - name: with timer-only turned off, a cash game is not covered
    events: [[0, turn.started, {to_call: 100, if_uncovered: null}]]
    uncovered: [[0, h1-1]]
    decisions: []
