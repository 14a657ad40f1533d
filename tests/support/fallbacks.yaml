# When and how a turn ends, in virtual time. The Python and Node.js clients both run these cases.
#
# A turn of 20 seconds that faces a bet starts at 0, and the service does not answer queries. Each
# step is [second, kind, name, data]. `publish` is an event of the engine and `receive` an output.
# `state` answers all later queries with these fields of the seat. Times in data are in seconds.
# The client has learned the allowances unless `learned` is false: 28 seconds for the default policy.
# `ends` is [second, by, action, card], and a fallback that had to wait for a reply ends 1.5 s late.
# `shows` lists the calls of the deadline callback as [second, deadline]. The service counts as
# answering unless `answering` is false.
- name: a connected player's buffer is not shown
  steps:
    - [20, receive, seat.changed, {until: 23, act_by: 23}]
    - [23, receive, decision.made, {}]
  shows: [[0, 20]]
  ends: [23, decision, fold]
- name: a time bank and then a grace period are shown, until the player's return shortens it
  turn: {time_bank_seconds: 10}
  steps:
    - [20.1, receive, seat.changed, {to: time_bank, until: 30, act_by: 33}]
    - [30.1, receive, seat.changed, {until: 33, act_by: 48}]
    - [33.1, receive, seat.changed, {to: disconnection_grace, until: 48, act_by: 48}]
    - [35, receive, seat.changed, {to: returned, until: 45, act_by: 45}]
    - [45, receive, decision.made, {}]
  shows: [[0, 20], [20.1, 30], [30.1, 48], [35, 45]]
  ends: [45, decision, fold]
- name: a pause and an extension are shown once
  steps:
    - [5, publish, table.paused, {}]
    - [15, publish, table.resumed, {}]
    - [15.1, receive, seat.changed, {to: acting, until: 30.1, act_by: 33.1}]
    - [16, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
    - [17, act, call, {}]
  shows: [[0, 20], [5, null], [15, 30], [16, 40]]
  ends: [17, player, call]
- name: a known outage shows the fallback at once, and an extension moves it
  answering: false
  steps: [[25, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]]
  shows: [[0, 20], [20, 48], [25, 58]]
  ends: [59.5, fallback, fold]
- name: an outage in the buffer, from which the service returns
  steps:
    - [20, receive, seat.changed, {until: 23, act_by: 23}]
    - [30, receive, seat.changed, {until: 36, act_by: 36}]
    - [36, receive, decision.made, {}]
  shows: [[0, 20], [24.5, 48], [30, 36]]
  ends: [36, decision, fold]
- name: a silent service
  shows: [[0, 20], [21.5, 48]]
  ends: [49.5, fallback, fold]
- name: a free check and a time bank
  turn: {to_call: 0, time_bank_seconds: 60}
  ends: [109.5, fallback, check]
- name: a free check in decimals
  turn: {to_call: "0.00", contributed: "1", pots: ["2"], big_blind: "1"}
  ends: [49.5, fallback, check]
- name: a policy that scales with the turn
  turn: {policy: double}
  ends: [71.5, fallback, fold]
- name: a service that has never answered
  learned: false
  ends: [321.5, fallback, fold]
- name: allowances that arrive during the turn
  learned: false
  steps: [[5, receive, table.state, {}]]
  ends: [49.5, fallback, fold]
- name: the player acts first
  steps: [[3, act, call, {}], [4, receive, decision.made, {}], [5, act, fold, {}]]
  ends: [3, player, call]
- name: the decision arrives first
  steps: [[23, receive, decision.made, {}], [24, act, call, {}]]
  ends: [23, decision, fold]
- name: the fallback comes first
  steps: [[50, receive, decision.made, {}], [51, act, call, {}]]
  ends: [49.5, fallback, fold]
- name: a decision that arrives during the last query
  steps: [[49, receive, decision.made, {}]]
  ends: [49, decision, fold]
- name: a decision for another turn
  steps: [[1, receive, decision.made, {turn_id: other}], [2, receive, decision.made, {hand_id: other}]]
  ends: [49.5, fallback, fold]
- name: a lost decision
  steps: [[0, state, "", {decision: true}]]
  ends: [20.5, decision, fold]
- name: an announced deadline
  steps: [[21, receive, seat.changed, {until: 70, act_by: 90}]]
  ends: [91.5, fallback, fold]
- name: an announcement never brings the fallback forward
  steps: [[5, receive, seat.changed, {until: 6, act_by: 6}]]
  ends: [49.5, fallback, fold]
- name: a deadline that only a query reveals
  steps: [[0, state, "", {until: 80, act_by: 80}]]
  ends: [80.5, fallback, fold]
- name: a pause by someone else during the turn
  steps:
    - [5, receive, seat.changed, {trigger: table.paused}]
    - [5, state, "", {paused: true}]
    - [200, receive, decision.made, {}]
  shows: [[0, 20], [20.5, null]]
  ends: [200, decision, fold]
- name: an older pause, which recover missed and so nobody would end
  steps: [[0, state, "", {paused: true}], [0.1, receive, seat.changed, {trigger: turn.started}]]
  shows: [[0, 20], [21.5, 48]]
  ends: [48.5, fallback, fold]
- name: a turn that the service gives up keeps the time that the policy could add
  steps: [[5, receive, turn.uncovered, {reason: failed}]]
  shows: [[0, 20], [20, 48]]
  ends: [48, fallback, fold]
- name: an uncovered turn
  turn: {time_bank_seconds: 5}
  steps: [[0.1, receive, turn.uncovered, {}]]
  shows: [[0, 20], [20, 25]]
  ends: [25, fallback, fold]
- name: a refused turn ignores the decision of its namesake
  steps: [[0, state, "", {decision: true}], [0.1, receive, event.refused, {}]]
  ends: [48, fallback, fold]
- name: a turn that is refused for a misspelt policy gets the default policy's time
  turn: {policy: dubble}
  steps: [[0.1, receive, event.refused, {}]]
  ends: [48, fallback, fold]
- name: a refused turn keeps the time of its own policy
  turn: {policy: double}
  steps: [[0.1, receive, event.refused, {}]]
  ends: [70, fallback, fold]
- name: a policy that another worker may know
  turn: {policy: new}
  ends: [321.5, fallback, fold]
- name: repeated pauses
  steps:
    - [10, publish, table.paused, {}]
    - [50, publish, table.paused, {}]
    - [110, publish, table.resumed, {}]
    - [120, publish, table.resumed, {}]
  ends: [149.5, fallback, fold]
- name: a pause backdated to before the turn
  steps: [[10, publish, table.paused, {time: -50}], [30, publish, table.resumed, {}]]
  ends: [79.5, fallback, fold]
- name: a pause during the last query
  steps: [[49, publish, table.paused, {}], [59, publish, table.resumed, {}]]
  ends: [60, fallback, fold]
- name: a pause and an extension move an announced deadline
  steps:
    - [5, receive, seat.changed, {until: 90, act_by: 90}]
    - [10, publish, table.paused, {}]
    - [20, publish, table.resumed, {}]
    - [21, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 30}]
  ends: [131.5, fallback, fold]
- name: a pause of an uncovered turn
  steps: [[0.1, receive, turn.uncovered, {}], [10, publish, table.paused, {}], [40, publish, table.resumed, {}]]
  ends: [50, fallback, fold]
- name: the rightmost card
  turn: {kind: discard, cards: [As, Kd, 2c]}
  steps: [[1, publish, card.chosen, {seat: 1, hand_id: other, card: Kd}]]
  ends: [49.5, fallback, discard, 2c]
- name: the preselected card
  turn: {kind: discard, cards: [As, Kd, 2c], chosen: As}
  ends: [49.5, fallback, discard, As]
- name: the chosen card
  turn: {kind: discard, cards: [As, Kd, 2c], chosen: As}
  steps: [[1, publish, card.chosen, {seat: 1, hand_id: h1, card: Kd}]]
  ends: [49.5, fallback, discard, Kd]
- name: a draw
  turn: {kind: draw}
  ends: [49.5, fallback, stand_pat]
- name: the hand ends
  steps: [[1, publish, hand.ended, {hand_id: other}], [2, publish, hand.ended, {hand_id: h1}]]
  ends: [2, cancelled]
- name: the player leaves
  steps: [[1, publish, seat.vacated, {seat: 1, player_id: other}], [2, publish, seat.vacated, {seat: 1, player_id: p1}]]
  ends: [2, cancelled]
- name: a paused table closes
  steps: [[1, publish, table.paused, {}], [2, publish, table.closed, {}]]
  ends: [2, cancelled]
- name: shadow mode
  shadow: true
  steps: [[23, receive, decision.made, {}], [400, act, fold, {by: engine}]]
  shows: [[0, 20]]
  ends: [400, engine, fold]
