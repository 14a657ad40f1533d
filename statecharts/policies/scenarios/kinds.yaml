# Stud and draw games: on a timeout, the player posts the bring-in or stands pat.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: stud-and-draw
  covers_bring_ins: true
  covers_draws: true
  grace: [{seconds: 15}]
scenarios:
  - name: bring-in is posted for connected and disconnected players
    events:
      - [0, turn.started, {kind: bring_in}]
      - [24, turn.acted, {action: post, by: decision}]
      - [30, turn.started, {kind: bring_in, hand_id: h2}]
      - [35, player.disconnected, {}]
    states: [[0, acting, 20], [20, buffer, 23], [23, auto_action], [24, idle], [30, acting, 50], [50, auto_action]]
    decisions:
      - [23, post, {rule: bring-in-posted}]
      - [50, post, {rule: bring-in-posted}]
  - name: connected player stands pat after the time bank
    events: [[0, turn.started, {kind: draw, time_bank_seconds: 10}]]
    states: [[0, acting, 20], [20, time_bank, 30], [30, buffer, 33], [33, auto_action]]
    decisions: [[33, stand_pat, {rule: stood-pat}]]
  - name: disconnected player stands pat after the time bank
    events:
      - [0, turn.started, {kind: draw, time_bank_seconds: 10}]
      - [5, player.disconnected, {}]
    decisions: [[30, stand_pat, {rule: stood-pat}]]
  - name: player draws in time
    events:
      - [0, turn.started, {kind: draw}]
      - [20, turn.acted, {action: draw}]
    decisions: []
