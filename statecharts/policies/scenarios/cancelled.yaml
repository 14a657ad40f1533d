# A cancelled turn is free, so an engine that crashes and starts it again costs the player nothing.
policy: {name: house, grace: [{seconds: 60}], buffer_seconds: 0, grace_uses_per_hand: 1}
x-in: &in {to_call: 100, contributed: 50, pots: [450]}
scenarios:
  - name: a turn that is cancelled in its grace period and started again still has one
    events:
      - [-5, player.connected, {session_id: s1}]
      - [0, turn.started, *in]
      - [5, player.disconnected, {session_id: s1}]
      - [22, turn.cancelled]
      - [23, turn.started, {<<: *in, hand_id: h1, turn_id: h1-2, source: /e2}]
      - [55, player.connected, {session_id: s2}]
      - [60, turn.acted, {by: player, hand_id: h1, turn_id: h1-2, source: /e2}]
    decisions: []
  - name: its time bank is free too
    events: [[0, turn.started, {<<: *in, time_bank_seconds: 10}], [25, turn.cancelled]]
    time_bank_used: [[25, 0]]
  - name: a budget is refunded if the turn was decided while its engine was gone
    events:
      - [0, turn.started, {<<: *in, policy: ggpoker}]
      - [5, player.disconnected]
      - [190, player.connected, {session_id: s2}]
      - [200, turn.cancelled, {source: /e2}]
      - [200, turn.started, {<<: *in, policy: ggpoker, turn_id: h1-2, source: /e2}]
      - [205, player.disconnected, {session_id: s2}]
    decisions: [[125, fold], [325, fold]]
  - name: the next turn does not charge the cancelled time by counting from the same disconnect
    events:
      - [0, turn.started, {<<: *in, policy: ggpoker}]
      - [5, player.disconnected]
      - [60, turn.cancelled, {source: /e2}]
      - [60, turn.started, {<<: *in, policy: ggpoker, turn_id: h1-2, source: /e2}]
      - [89, player.connected, {session_id: s2}]
      - [90, turn.acted, {by: player, turn_id: h1-2, source: /e2}]    # 30 seconds used
      - [200, turn.started, {<<: *in, policy: ggpoker, hand_id: h2, source: /e2}]
      - [205, player.disconnected, {session_id: s2}]
    decisions: [[295, fold]]
