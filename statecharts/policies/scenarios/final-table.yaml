# Grace periods that shrink with consecutive disconnected turns, under a fictional policy.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: final-table
  grace: [{pot_below_big_blinds: 2, seconds: 100}, {seconds: 240}]
  consecutive_grace_seconds: [240, 120, 60, 0]
  buffer_seconds: 0
scenarios:
  - name: each disconnected turn gets less time, and the last value repeats
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450]}]
      - [300, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [500, turn.started, {hand_id: h3, to_call: 100, contributed: 50, pots: [450]}]
      - [600, turn.started, {hand_id: h4, to_call: 100, contributed: 50, pots: [450]}]
      - [700, turn.started, {hand_id: h5, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[260, fold], [440, fold], [580, fold], [620, fold, {rule: grace-used-up}], [720, fold]]
  - name: a reconnect between turns restarts the count
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450]}]
      - [270, player.connected, {session_id: s2}]
      - [280, player.disconnected, {session_id: s2}]
      - [300, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[260, fold], [560, fold]]
  - name: a reconnect that is reported after its disconnect restarts the count
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450]}]
      - [280, player.disconnected, {session_id: s2}]
      - [279, player.connected, {session_id: s2, arrives: 281}]
      - [300, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[260, fold], [560, fold]]
  - name: a reconnect does not lengthen the running grace period
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450]}]
      - [300, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [330, player.connected, {session_id: s2}]
    decisions: [[260, fold], [440, fold]]
  - name: a duplicate connect or another player's does not restart the count
    events:
      - [0, player.connected, {}]
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450]}]
      - [1, player.disconnected, {}]
      - [0, player.connected, {arrives: 270}]
      - [280, player.connected, {player_id: other, session_id: s2}]
      - [300, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[260, fold], [440, fold]]
  - name: an action restarts the count
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450]}]
      - [270, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [275, turn.acted, {hand_id: h2}]
      - [300, turn.started, {hand_id: h3, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[260, fold], [560, fold]]
  - name: a reconnect that only the engine reports restarts the count
    events:
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450], connected: false}]
      - [290, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], connected: true}]
      - [300, turn.started, {hand_id: h3, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[260, fold], [560, fold]]
  - name: leaving the seat restarts the count
    events:
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [450], connected: false}]
      - [270, seat.vacated, {}]
      - [300, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[260, fold], [560, fold]]
  - name: a shorter tier applies, and a free check counts as a turn
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {hand_id: h1, to_call: 100, contributed: 50, pots: [150]}]
      - [200, turn.started, {hand_id: h2, to_call: 0, pots: [450]}]
      - [300, turn.started, {hand_id: h3, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[120, fold], [220, check], [380, fold]]

  - name: a connected player's timeout does not count
    events:
      - [0, turn.started]
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[20, check], [360, fold]]
  - name: an impaired turn does not count
    events:
      - [0, turn.started, {connected: false, arrives: 10}]
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[28, check], [360, fold]]
  - name: a turn under a policy without the limit does not count
    events:
      - [0, turn.started, {connected: false, policy: adda52}]
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[20, check], [360, fold]]
  - name: a live session restarts the count, even if its connect is dated before the decision
    events:
      - [0, turn.started, {connected: false}]
      - [15, player.connected, {arrives: 30}]
      - [40, player.disconnected]
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[20, check], [360, fold]]
  - name: a session that had opened and ended by the decision does not restart the count
    events:
      - [0, turn.started, {connected: false}]
      - [20, player.connected]
      - [20, player.disconnected]
      - [40, player.disconnected]
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[20, check], [240, fold]]
  - name: a refund keeps the count from before its turn
    events:
      - [0, turn.started, {connected: false}]
      - [30, turn.started, {turn_id: h1-2, connected: false}]
      - [60, turn.cancelled, {turn_id: h1-2}]
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], connected: false}]
    decisions: [[20, check], [50, check], [240, fold]]
