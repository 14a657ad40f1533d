# A refund undoes what a decision charged, and nothing that has happened since.
policy: {name: p, grace: [{seconds: 20}], consecutive_grace_seconds: [20, 10, 5]}
x-b: &b {to_call: 100, contributed: 50, pots: [450], connected: false}
scenarios:
  - name: a refund keeps a reconnect that came after the decision
    events:
      - [0, turn.started, *b]
      - [100, turn.started, {<<: *b, hand_id: h2}]
      - [140, player.connected]
      - [141, player.disconnected]
      - [142, turn.cancelled, {turn_id: h2-1}]
      - [200, turn.started, {<<: *b, hand_id: h3}]
    decisions: [[43, fold], [133, fold], [243, fold]]
