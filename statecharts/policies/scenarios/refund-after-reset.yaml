# A refund undoes what a decision charged, and nothing that has happened since.
policy: {name: p, grace: [], all_in_protection: {uses: 2}}
x-b: &b {to_call: 100, contributed: 50, pots: [450], connected: false}
scenarios:
  - name: a refund keeps a reset of protection that came after the decision
    events:
      - [0, turn.started, *b]
      - [50, turn.started, {<<: *b, hand_id: h2}]
      - [71, protection.reset]
      - [72, turn.cancelled, {turn_id: h2-1}]
      - [100, turn.started, {<<: *b, hand_id: h3}]
      - [150, turn.started, {<<: *b, hand_id: h4}]
    decisions: [[20, protect], [70, protect], [120, protect], [170, protect]]
