# Stud and draw games: on a timeout, the player posts the bring-in or stands pat.
# Rows start with a time in seconds. See statecharts/policies/README.md for the format.
policy:
  name: stud-and-draw
  covers_bring_ins: true
  covers_draws: true
  grace: [{seconds: 15}]
scenarios:
  - name: bring-in is posted for connected and disconnected players
    events:
      - [0, turn.started, {kind: bring_in}]
      - [21, turn.acted, {action: post, by: decision}]
      - [30, turn.started, {kind: bring_in, hand_id: h2}]
      - [35, player.disconnected, {}]
    states: [[0, acting, 20], [20, auto_action], [21, idle], [30, acting, 50], [50, auto_action]]
    decisions:
      - [20, post, {rule: bring-in-posted}]
      - [50, post, {rule: bring-in-posted}]
  - name: connected player stands pat after the time bank
    events: [[0, turn.started, {kind: draw, time_bank_seconds: 10}]]
    states: [[0, acting, 20], [20, time_bank, 30], [30, auto_action]]
    decisions: [[30, stand_pat, {rule: stood-pat}]]
  - name: disconnected player gets no time bank for a draw
    events:
      - [0, turn.started, {kind: draw, time_bank_seconds: 10}]
      - [5, player.disconnected, {}]
    decisions: [[20, stand_pat, {rule: stood-pat}]]
  - name: player draws in time
    events:
      - [0, turn.started, {kind: draw}]
      - [20, turn.acted, {action: draw}]
    decisions: []
