# One grace period per hand, under a fictional policy.
policy: {name: once, grace: [{seconds: 10}], grace_uses_per_hand: 1}
x-away: &away {to_call: 100, contributed: 50, pots: [450], connected: false}
scenarios:
  - name: the second turn of a hand has no grace period, and the next hand has one again
    events:
      - [0, turn.started, *away]
      - [50, turn.started, {<<: *away, turn_id: h1-2}]
      - [100, turn.started, {<<: *away, hand_id: h2}]
      - [150, turn.started, {<<: *away, hand_id: h2, turn_id: h2-2}]
    decisions:
      - [33, fold, {rule: grace-expired}]
      - [70, fold, {rule: grace-used-up}]
      - [133, fold, {rule: grace-expired}]
      - [170, fold, {rule: grace-used-up}]
  - name: a free check uses no grace period
    events:
      - [0, turn.started, {<<: *away, to_call: 0}]
      - [50, turn.started, {<<: *away, turn_id: h1-2}]
    decisions: [[20, check], [83, fold, {rule: grace-expired}]]
  - name: a grace period under a policy without the limit does not count
    events:
      - [0, turn.started, {<<: *away, policy: adda52}]
      - [50, turn.started, {<<: *away, turn_id: h1-2}]
    decisions: [[38, fold], [83, fold, {rule: grace-expired}]]
