# When and how a turn ends, in virtual time. The Python and Node.js clients both run these cases.
#
# A turn of 20 seconds that faces a bet starts at 0, and the service does not answer queries. Each
# step is [second, kind, name, data]. `publish` is an event of the engine and `receive` an output.
# `state` answers all later queries with these fields of the seat. Times in data are in seconds.
# `reply` is such an answer that arrives after its query has timed out.
# `stall` blocks the event loop for `seconds`, in as many consecutive `passes`. A message's `time` and
# a decision's `deadline` default to its arrival. The broker confirms only events with `confirmed`.
# The client has learned the allowances unless `learned` is false: 28 seconds for the default policy.
# `ends` is [second, by, action, card], and a fallback that had to wait for a reply ends 1.5 s late.
# `shows` lists the calls of the deadline callback as [second, deadline]. The service counts as
# answering unless `answering` is false. No turn may end before the deadline that was last shown.
# `charges` is [second, milliseconds]: when the time bank used is known, and how much it is. A stall is
# timed from the last sample before it, so each can lower the charge by another 100 milliseconds.
# An action's `after_stall` and a case's `stalled_before` block the loop for that many seconds just
# before the action or the turn's start, so that no sample comes in between.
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
- name: the timeline that opens the countdown's module
  turn: {time_bank_seconds: 10}
  steps:
    - [5, publish, table.paused, {}]
    - [10, publish, table.resumed, {}]
    - [10, receive, seat.changed, {trigger: table.resumed, to: acting, until: 25, act_by: 38}]
    - [25, receive, seat.changed, {to: time_bank, until: 35, act_by: 38}]
    - [35, receive, seat.changed, {until: 38, act_by: 63}]
    - [38, receive, seat.changed, {to: disconnection_grace, until: 63, act_by: 63}]
    - [49, receive, seat.changed, {time: 45, to: returned, until: 55, act_by: 55}]
    - [55, receive, decision.made, {}]
  shows: [[0, 20], [5, null], [10, 25], [25, 35], [35, 63], [49, 59]]
  ends: [59, decision, fold]
- name: a pause and an extension are shown once
  steps:
    - [5, publish, table.paused, {}]
    - [15, publish, table.resumed, {}]
    - [15.1, receive, seat.changed, {trigger: table.resumed, to: acting, until: 30.1, act_by: 33.1}]
    - [16, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
    - [17, act, call, {}]
  shows: [[0, 20], [5, null], [15, 30], [16, 40]]
  ends: [17, player, call]
- name: a known outage shows no deadline, except for an extension
  answering: false
  steps: [[25, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]]
  shows: [[0, 20], [20, null], [25, 30], [30, null]]
  ends: [59.5, fallback, fold]
- name: an outage in the buffer, from which the service returns
  steps:
    - [20, receive, seat.changed, {until: 23, act_by: 23}]
    - [30, receive, seat.changed, {until: 36, act_by: 36}]
    - [36, receive, decision.made, {}]
  shows: [[0, 20], [24.5, null], [30, 36]]
  ends: [36, decision, fold]
- name: a silent service
  shows: [[0, 20], [21.5, null]]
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
- name: a decision in a late reply
  steps: [[25, reply, "", {decision: true}]]
  ends: [25, decision, fold]
- name: a deadline in a late reply postpones the fallback, but is not shown
  steps: [[25, reply, "", {until: 80, act_by: 80}]]
  shows: [[0, 20], [21.5, null]]
  ends: [96.5, fallback, fold]
- name: a late reply about another hand
  steps: [[25, reply, "", {decision: true, hand_id: other}]]
  ends: [49.5, fallback, fold]
- name: a refused turn ignores the reply to another seat's query
  steps: [[0.1, receive, event.refused, {}], [25, reply, "", {decision: true}]]
  ends: [48, fallback, fold]
- name: an announced deadline
  steps: [[21, receive, seat.changed, {until: 70, act_by: 90}]]
  ends: [106.5, fallback, fold]
- name: an announcement never cuts the turn timer or brings the fallback forward
  steps: [[5, receive, seat.changed, {until: 6, act_by: 6}]]
  shows: [[0, 20], [21.5, null]]
  ends: [49.5, fallback, fold]
- name: a deadline that only a query reveals
  steps: [[0, state, "", {until: 80, act_by: 80}]]
  ends: [95.5, fallback, fold]
- name: a pause by someone else during the turn
  steps:
    - [5, state, "", {paused: true}]
    - [5, receive, seat.changed, {trigger: table.paused}]
    - [185, receive, seat.changed, {trigger: table.resumed, to: acting, until: 200, act_by: 203}]
    - [185, state, "", {paused: false}]
    - [200, receive, decision.made, {}]
  shows: [[0, 20], [5, null], [185, 200]]
  ends: [200, decision, fold]
- name: a turn that starts during someone else's pause, after which the service fails
  steps:
    - [0, state, "", {paused: true}]
    - [0.1, receive, seat.changed, {trigger: turn.started}]
    - [300, receive, seat.changed, {trigger: table.resumed, to: acting, until: 320, act_by: 323}]
    - [300, state, "", {paused: false}]
  shows: [[0, 20], [0.1, null], [300, 320], [321.5, null]]
  ends: [348.4, fallback, fold]
- name: someone else's pause and resume, of which only queries tell
  steps:
    - [0, state, "", {paused: true}]
    - [100, state, "", {paused: false, until: 120, act_by: 123}]
    - [123, receive, decision.made, {}]
  ends: [123, decision, fold]
- name: an uncovered turn during someone else's pause
  steps:
    - [0, state, "", {paused: true}]
    - [0.1, receive, turn.uncovered, {}]
    - [100, state, "", {paused: false}]
  shows: [[0, 20], [0.1, null], [120.2, 140]]
  ends: [140, fallback, fold]
- name: the late announcement of the engine's own pause is not someone else's pause
  steps:
    - [0, state, "", {paused: false}]
    - [5, publish, table.paused, {}]
    - [6, publish, table.resumed, {}]
    - [7, receive, seat.changed, {trigger: table.paused}]
    - [21, receive, decision.made, {}]
  shows: [[0, 20], [5, null], [6, 21]]
  ends: [21, decision, fold]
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
  shows: [[0, 20], [20, 48]]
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
  ends: [146.5, fallback, fold]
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

# A decision that is early, late or outdated
- name: a slow worker
  steps: [[22.7, receive, decision.made, {deadline: 20}]]
  shows: [[0, 20], [21.5, null]]
  ends: [22.7, decision, fold]
- name: a slow worker's protection for a player whose stopped clock has used up the allowance
  steps:
    - [10, receive, seat.changed, {to: acting, until: 45, act_by: 48}]
    - [50.7, receive, decision.made, {deadline: 48, action: protect}]
  ends: [50.7, decision, protect]
- name: a slow worker's grace period
  steps:
    - [26, receive, seat.changed, {time: 20, until: 23, act_by: 48}]
    - [48, receive, decision.made, {}]
  shows: [[0, 20], [21.5, null], [26, 48]]
  ends: [48, decision, fold]
- name: an early decision is held, and nothing replaces it
  steps: [[5, receive, decision.made, {action: protect}], [6, receive, turn.uncovered, {}]]
  shows: [[0, 20]]
  ends: [20, decision, protect]
- name: the player acts while a decision is held
  steps: [[5, receive, decision.made, {}], [19.9, act, call, {}]]
  ends: [19.9, player, call]
- name: a pause and an extension move a held decision past the fallback deadline
  steps:
    - [5, receive, decision.made, {action: protect}]
    - [10, publish, table.paused, {}]
    - [110, publish, table.resumed, {}]
    - [115, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
  shows: [[0, 20], [10, null], [110, 120], [115, 130]]
  ends: [130, decision, protect]
- name: the hand ends while a decision is held
  steps: [[5, receive, decision.made, {}], [6, publish, hand.ended, {hand_id: h1}]]
  ends: [6, cancelled]
- name: an extension during a stalled link
  steps:
    - [19, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 30}]
    - [26, receive, seat.changed, {time: 20, until: 23, act_by: 23}]
    - [26, receive, decision.made, {action: protect}]
  shows: [[0, 20], [19, 50]]
  ends: [50, decision, protect]
- name: an extension too small to show
  steps:
    - [19, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 0.24}]
    - [20, receive, decision.made, {}]
  shows: [[0, 20]]
  ends: [20.24, decision, fold]
- name: a missed extension is added to the time bank and the grace period
  turn: {time_bank_seconds: 10}
  steps:
    - [19, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
    - [26, receive, seat.changed, {time: 20, to: time_bank, until: 30, act_by: 33}]
    - [30, receive, seat.changed, {until: 33, act_by: 48}]
    - [48, receive, decision.made, {}]
  shows: [[0, 20], [19, 30], [26, 40], [30, 58]]
  ends: [58, decision, fold]
- name: a decision that missed an extension leaves the time bank, whose announcement it overtook
  turn: {time_bank_seconds: 10}
  steps:
    - [19, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
    - [34, receive, decision.made, {}]
    - [34, receive, seat.changed, {time: 20, to: time_bank, until: 30, act_by: 33}]
  shows: [[0, 20], [19, 30], [31.5, null], [34, 40]]
  ends: [40, decision, fold]
- name: a decision that missed a pause leaves the time bank too
  turn: {time_bank_seconds: 10}
  steps: [[18, publish, table.paused, {}], [34, receive, decision.made, {}], [118, publish, table.resumed, {}]]
  shows: [[0, 20], [18, null], [118, 130]]
  ends: [130, decision, fold]
- name: an extension that the service has announced counts once
  steps:
    - [10, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
    - [10.5, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 5}]
    - [11, receive, seat.changed, {trigger: turn.extended, to: acting, until: 30, act_by: 33}]
    - [12, receive, seat.changed, {trigger: turn.extended, to: acting, until: 35, act_by: 38}]
    - [35, receive, seat.changed, {until: 38, act_by: 63}]
    - [40, receive, seat.changed, {to: returned, until: 50, act_by: 50}]
    - [50, receive, decision.made, {}]
  shows: [[0, 20], [10, 30], [10.5, 35], [35, 63], [40, 50]]
  ends: [50, decision, fold]
- name: a resume also announces an extension during the pause
  steps:
    - [5, publish, table.paused, {}]
    - [6, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
    - [15, publish, table.resumed, {}]
    - [15.1, receive, seat.changed, {trigger: table.resumed, to: acting, until: 40, act_by: 43}]
    - [43, receive, decision.made, {}]
  shows: [[0, 20], [5, null], [15, 40], [41.5, null]]
  ends: [43, decision, fold]
- name: a reply includes an extension whose announcement was lost
  steps:
    - [10, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 10}]
    - [10, state, "", {until: 33, act_by: 58, state: buffer, seq: 3}]
    - [31, receive, seat.changed, {seq: 1, time: 10, to: acting, until: 30, act_by: 33}]
    - [58, receive, decision.made, {}]
  shows: [[0, 20], [10, 30], [30.5, 58]]
  ends: [58, decision, fold]
- name: a pause during a stalled link
  steps:
    - [18, publish, table.paused, {}]
    - [26, receive, seat.changed, {time: 20, until: 23, act_by: 23}]
    - [26, receive, decision.made, {action: protect}]
    - [118, publish, table.resumed, {}]
  shows: [[0, 20], [18, null], [118, 120]]
  ends: [120, decision, protect]
- name: a whole pause during a stalled link, and a decision that a query finds
  steps:
    - [10, publish, table.paused, {}]
    - [20, state, "", {decision: true}]
    - [30, publish, table.resumed, {}]
  shows: [[0, 20], [10, null], [30, 40]]
  ends: [40.5, decision, fold]
- name: a decision that a query finds during the grace period that is shown
  steps: [[20, receive, seat.changed, {until: 23, act_by: 48}], [21, state, "", {decision: true}]]
  shows: [[0, 20], [20, 48]]
  ends: [48, decision, fold]
- name: a decision waits for the end of a pause that began after the player's time
  steps: [[21, publish, table.paused, {}], [23, receive, decision.made, {}], [60, publish, table.resumed, {}]]
  ends: [60, decision, fold]
- name: a decision that overtakes the shortening of a grace period
  steps:
    - [20, receive, seat.changed, {to: disconnection_grace, until: 48, act_by: 48}]
    - [45, receive, decision.made, {}]
    - [45, receive, seat.changed, {time: 35, to: returned, until: 45, act_by: 45}]
  shows: [[0, 20], [20, 48]]
  ends: [48, decision, fold]
- name: a late shortening leaves the player the time that it announces
  steps:
    - [20, receive, seat.changed, {to: disconnection_grace, until: 90, act_by: 90}]
    - [46, receive, seat.changed, {time: 35, to: returned, until: 45, act_by: 45}]
    - [46, receive, seat.changed, {time: 44, to: disconnection_grace, until: 45, act_by: 45}]
    - [46, receive, decision.made, {}]
  shows: [[0, 20], [20, 90], [46, 56]]
  ends: [56, decision, fold]
- name: a grace period is not withdrawn without notice
  steps:
    - [20, receive, seat.changed, {until: 23, act_by: 48}]
    - [23, receive, seat.changed, {until: 23, act_by: 23}]
    - [23, receive, decision.made, {}]
  shows: [[0, 20], [20, 48], [23, 24.5]]
  ends: [24.5, decision, fold]
- name: a clock that stops in the buffer, because the player was cut off
  steps:
    - [20, receive, seat.changed, {until: 23, act_by: 23}]
    - [22, receive, seat.changed, {until: 38, act_by: 38}]
    - [38, receive, decision.made, {}]
  shows: [[0, 20], [22, 38]]
  ends: [38, decision, fold]
- name: an engine whose clock is a minute behind holds no decision for that
  steps: [[20, receive, seat.changed, {time: 80, until: 83, act_by: 108}], [48, receive, decision.made, {}]]
  shows: [[0, 20], [20, 48]]
  ends: [48, decision, fold]
- name: a smaller allowance does not cut a refused turn's countdown
  learned: false
  steps: [[0.1, receive, event.refused, {}], [60, receive, table.state, {}]]
  shows: [[0, 20], [20, 320]]
  ends: [320, fallback, fold]
- name: a slow worker's uncovered turn
  turn: {time_bank_seconds: 10}
  steps: [[26, receive, turn.uncovered, {}]]
  shows: [[0, 20], [21.5, null], [26, 58]]
  ends: [58, fallback, fold]
  charges: [58, 0]

# The card of a decision
- name: a choice during a stalled link
  turn: &discard {kind: discard, cards: [As, Kd, 2c]}
  steps:
    - [5, publish, card.chosen, {seat: 1, hand_id: h1, card: As, confirmed: 5}]
    - [19, publish, card.chosen, {seat: 1, hand_id: h1, card: Kd, confirmed: 25}]
    - [26, receive, decision.made, {deadline: 23, action: discard, card: As}]
  ends: [26, decision, discard, Kd]
- name: a choice while a decision is held
  turn: *discard
  steps:
    - [5, receive, decision.made, {action: discard, card: 2c}]
    - [6, publish, card.chosen, {seat: 1, hand_id: h1, card: Kd, confirmed: 6}]
  ends: [20, decision, discard, Kd]
- name: a held decision takes the engine's choice
  turn: *discard
  steps:
    - [1, publish, card.chosen, {seat: 1, hand_id: h1, card: Kd, confirmed: 1}]
    - [5, receive, decision.made, {action: discard, card: 2c}]
  ends: [20, decision, discard, Kd]
- name: a held decision keeps a choice made through a gateway
  turn: *discard
  steps: [[5, receive, decision.made, {action: discard, card: As}]]
  ends: [20, decision, discard, As]
- name: a gateway's later choice beats one that the service had received
  turn: *discard
  steps:
    - [5, publish, card.chosen, {seat: 1, hand_id: h1, card: Kd, confirmed: 5}]
    - [23, receive, decision.made, {action: discard, card: As}]
  ends: [23, decision, discard, As]
- name: a choice that is cleared during a stalled link
  turn: {<<: *discard, chosen: As}
  steps:
    - [19, publish, card.chosen, {seat: 1, hand_id: h1, card: null}]
    - [26, receive, decision.made, {action: discard, card: As}]
  ends: [26, decision, discard, 2c]
- name: a choice of a card that is not held, or for another turn, changes nothing
  turn: *discard
  steps:
    - [17, publish, card.chosen, {seat: 1, hand_id: h1, card: Kd}]
    - [18, publish, card.chosen, {seat: 1, hand_id: h1, card: Qh}]
    - [19, publish, card.chosen, {seat: 1, hand_id: h1, turn_id: other, card: As}]
    - [26, receive, decision.made, {action: discard, card: 2c}]
  ends: [26, decision, discard, Kd]
- name: the player discards
  turn: *discard
  steps: [[3, act, discard, {card: As}]]
  ends: [3, player, discard, As]

# The time bank used
- name: an action before the time bank does not wait for a figure
  turn: &bank {time_bank_seconds: 10}
  steps: [[19, act, call, {}]]
  ends: [19, player, call]
  charges: [19, 0]
- name: an action in the time bank is charged the service's figure for that turn
  turn: *bank
  steps:
    - &in_bank [20, receive, seat.changed, {to: time_bank, until: 30, act_by: 33}]
    - [24, act, call, {}]
    - [24.5, receive, seat.changed, {to: idle, turn_id: u0, time_bank_used_ms: 9000}]
    - [25, receive, seat.changed, {to: idle, time_bank_used_ms: 4000}]
  ends: [24, player, call]
  charges: [25, 4000]
- name: a stall is deducted from the time bank used
  turn: *bank
  steps:
    - *in_bank
    - [21, stall, "", {seconds: 0.7}]
    - [24, act, call, {}]
    - &four_seconds [25, receive, seat.changed, {to: idle, time_bank_used_ms: 4000}]
  ends: [24, player, call]
  charges: [25, 3300]
- name: several stalls are deducted, also from before the time bank
  turn: *bank
  steps:
    - [1, stall, "", {seconds: 2}]
    - *in_bank
    - [21, stall, "", {seconds: 1}]
    - [24, act, call, {}]
    - *four_seconds
  ends: [24, player, call]
  charges: [25, 1000]
- name: a stall does not add to the balance
  turn: *bank
  steps: [[1, stall, "", {seconds: 6}], *in_bank, [24, act, call, {}], *four_seconds]
  ends: [24, player, call]
  charges: [25, 0]
- name: a stall that ends with the action is deducted
  turn: *bank
  steps: [*in_bank, [22, act, call, {after_stall: 2}], *four_seconds]
  ends: [24, player, call]
  charges: [25, 2000]
- name: a stall that ended as the turn started is not deducted
  turn: *bank
  stalled_before: 3
  steps:
    - [23, receive, seat.changed, {to: time_bank, until: 33, act_by: 36}]
    - [27, act, call, {}]
    - [28, receive, seat.changed, {to: idle, time_bank_used_ms: 4000}]
  ends: [27, player, call]
  charges: [28, 4000]
- name: nor is a stall in a pause
  turn: *bank
  steps:
    - [2, stall, "", {seconds: 1}]
    - [5, publish, table.paused, {}]
    - [6, stall, "", {seconds: 3}]
    - [15, publish, table.resumed, {}]
    - [30, receive, seat.changed, {to: time_bank, until: 40, act_by: 43}]
    - [34, act, call, {}]
    - [35, receive, seat.changed, {to: idle, time_bank_used_ms: 4000}]
  ends: [34, player, call]
  charges: [35, 3000]
- name: nor the part of a stall that a backdated pause covers
  turn: *bank
  steps:
    - *in_bank
    - [23, stall, "", {seconds: 3}]
    - [26, publish, table.paused, {time: 24}]
    - [27, stall, "", {seconds: 2}]
    - [30, act, call, {}]
    - [31, receive, seat.changed, {to: idle, time_bank_used_ms: 4000}]
  ends: [30, player, call]
  charges: [31, 3000]
- name: a stall is deducted from a decision's figure
  turn: *bank
  steps: [*in_bank, [21, stall, "", {seconds: 2}], [33, receive, decision.made, {time_bank_used_ms: 10000}]]
  ends: [33, decision, fold]
  charges: [33, 8000]
- name: but only up to the end of the time bank
  turn: *bank
  steps:
    - *in_bank
    - &long_stall [21, stall, "", {seconds: 13}]
    - &held [34, receive, decision.made, {time_bank_used_ms: 10000}]
    - [34, act, call, {}]
  ends: [34, player, call]
  charges: [34, 1000]
- name: so a stall in the grace period refunds nothing
  turn: *bank
  steps:
    - *in_bank
    - [30, receive, seat.changed, {to: buffer, until: 33, act_by: 58}]
    - [33, receive, seat.changed, {to: disconnection_grace, until: 58, act_by: 58}]
    - [35, stall, "", {seconds: 5}]
    - [50, act, call, {}]
    - [51, receive, seat.changed, {to: idle, time_bank_used_ms: 10000}]
  ends: [50, player, call]
  charges: [51, 10000]
- name: the time that a turn stayed open after a stall is not deducted as well
  turn: *bank
  steps: [*in_bank, *long_stall, *held, [40, act, call, {}]]
  ends: [40, player, call]
  charges: [40, 3000]
- name: so a player who uses all of that time pays in full
  turn: *bank
  steps: [*in_bank, *long_stall, *held]
  ends: [47, decision, fold]
  charges: [47, 10000]
- name: a stall after the action does not make the figure late
  turn: *bank
  steps:
    - *in_bank
    - [24, act, call, {}]
    - [24, stall, "", {seconds: 2}]
    - [26.5, receive, seat.changed, {to: idle, time_bank_used_ms: 4000}]
  ends: [24, player, call]
  charges: [26.5, 4000]
- name: a late figure makes the turn free
  turn: *bank
  steps: [*in_bank, [24, act, call, {}], [26, receive, seat.changed, {to: idle, time_bank_used_ms: 4000}]]
  ends: [24, player, call]
  charges: [25.5, 0]
- name: the figure of a decision that crossed the action is not charged
  turn: *bank
  steps:
    - *in_bank
    - [29.5, act, call, {}]
    - [30, receive, seat.changed, {to: auto_action, time_bank_used_ms: 10000}]
    - [30.5, receive, seat.changed, {to: idle, time_bank_used_ms: 9500}]
  ends: [29.5, player, call]
  charges: [30.5, 9500]
- name: the figure of a decision that crossed the action is charged if it stands
  turn: *bank
  steps:
    - *in_bank
    - [32.5, act, call, {}]
    - [33, receive, seat.changed, {to: auto_action, time_bank_used_ms: 10000}]
    - [33.1, receive, seat.changed, {to: idle}]
  ends: [32.5, player, call]
  charges: [33.1, 10000]
- name: an action between a decision's change and the decision is charged too
  turn: *bank
  steps:
    - *in_bank
    - [33, receive, seat.changed, {to: auto_action, time_bank_used_ms: 10000}]
    - [33.1, act, call, {}]
    - [33.2, receive, seat.changed, {to: idle}]
  ends: [33.1, player, call]
  charges: [33.2, 10000]
- name: a decision is charged at once
  turn: *bank
  steps: [*in_bank, &used_up [33, receive, decision.made, {time_bank_used_ms: 10000}]]
  ends: [33, decision, fold]
  charges: [33, 10000]
- name: a decision that missed an extension is free
  turn: *bank
  steps: [*in_bank, [29, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 5}], *used_up]
  ends: [35, decision, fold]
  charges: [35, 0]
- name: a fallback is free
  turn: *bank
  steps: [*in_bank]
  ends: [59.5, fallback, fold]
  charges: [59.5, 0]
- name: a cancelled turn is free
  turn: *bank
  steps: [*in_bank, [24, publish, table.closed, {}]]
  ends: [24, cancelled]
  charges: [24, 0]

# The backend's own stalls
- name: a frozen backend reads the decision that was waiting
  steps: [[19, stall, "", {seconds: 40}], [62, receive, decision.made, {action: protect}]]
  ends: [74, decision, protect]
- name: a player who is prompted only after a stall has time to act
  steps: [[19, stall, "", {seconds: 6}], [25, receive, decision.made, {}], [30.5, act, call, {}]]
  ends: [30.5, player, call]
- name: a decision that is due during a stall waits as long again
  steps: [[5, receive, decision.made, {}], [19, stall, "", {seconds: 6}]]
  shows: [[0, 20], [25, 31]]
  ends: [31, decision, fold]
- name: so does one that is due soon after a stall
  steps: [[5, receive, decision.made, {}], [12, stall, "", {seconds: 6}]]
  shows: [[0, 20], [20, 24]]
  ends: [24, decision, fold]
- name: a delay of under half a second is not a stall
  steps: [[5, receive, decision.made, {}], [19.7, stall, "", {seconds: 0.4}]]
  shows: [[0, 20]]
  ends: [20.1, decision, fold]
- name: an earlier stall is not given back
  steps: [[10, stall, "", {seconds: 6}]]
  ends: [49.5, fallback, fold]
- name: stalls in quick succession add up
  steps: [[5, receive, decision.made, {}], [11.05, stall, "", {seconds: 4}], [16, stall, "", {seconds: 3}]]
  ends: [25, decision, fold]
- name: a stall during the last query
  steps: [[49, stall, "", {seconds: 6}], [55.8, receive, decision.made, {}]]
  ends: [61, decision, fold]
- name: a flooded backend
  steps: [[15, stall, "", {seconds: 2, passes: 20}], [60, receive, decision.made, {action: protect}]]
  ends: [64, decision, protect]
- name: a decision waits at most 15 seconds in all
  steps: [[5, receive, decision.made, {}], [19, stall, "", {seconds: 10}], [30, stall, "", {seconds: 8}]]
  shows: [[0, 20], [29, 39], [39, 44]]
  ends: [44, decision, fold]
- name: a pause moves the wait, and does not use up its limit
  steps:
    - [5, receive, decision.made, {}]
    - [19, stall, "", {seconds: 4}]
    - [24, publish, table.paused, {}]
    - [124, publish, table.resumed, {}]
    - [125, stall, "", {seconds: 4}]
  shows: [[0, 20], [23, 27], [24, null], [124, 127], [129, 133]]
  ends: [133, decision, fold]
- name: a pause before the decision is due does not use up the wait
  steps:
    - [5, receive, decision.made, {}]
    - [12, stall, "", {seconds: 6}]
    - [19, publish, table.paused, {}]
    - [20, publish, table.paused, {}]
    - [49, publish, table.resumed, {}]
  shows: [[0, 20], [19, null], [49, 54]]
  ends: [54, decision, fold]
- name: nor does one that was requested during the stall
  steps:
    - [19, stall, "", {seconds: 6}]
    - [25, publish, table.paused, {}]
    - [25.5, receive, decision.made, {}]
    - [55, publish, table.resumed, {}]
  ends: [61, decision, fold]
- name: nor one before a fallback
  steps:
    - [0.1, receive, turn.uncovered, {}]
    - [12, stall, "", {seconds: 6}]
    - [19, publish, table.paused, {}]
    - [49, publish, table.resumed, {}]
  ends: [54, fallback, fold]
- name: a fallback waits at most a minute in all
  steps:
    - [0.1, receive, turn.uncovered, {}]
    - [10, stall, "", {seconds: 20}]
    - [31, stall, "", {seconds: 19}]
    - [51, stall, "", {seconds: 19}]
    - [71, stall, "", {seconds: 19}]
    - [91, stall, "", {seconds: 13}]
  shows: [[0, 20], [30, 45], [50, 65], [70, 85], [90, 105]]
  ends: [105, fallback, fold]
- name: a stall at the end of an uncovered turn
  steps: [[0.1, receive, turn.uncovered, {}], [18, stall, "", {seconds: 6}]]
  shows: [[0, 20], [24, 30]]
  ends: [30, fallback, fold]

# The time bank of an uncovered turn
- name: an uncovered turn uses no bank within its turn time
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {}], [19, act, call, {}]]
  ends: [19, player, call]
  charges: [19, 0]
- name: an uncovered turn is charged the bank that ran
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {}], [24, act, call, {}]]
  ends: [24, player, call]
  charges: [24, 4000]
- name: an uncovered timeout is charged exactly the balance
  turn: {time_bank_seconds: 1.001}
  steps: [[0.1, receive, turn.uncovered, {}]]
  ends: [21, fallback, fold]
  charges: [21, 1001]
- name: an uncovered timeout is not rounded up
  turn: {time_bank_seconds: 1.0009}
  steps: [[0.1, receive, turn.uncovered, {}]]
  ends: [21, fallback, fold]
  charges: [21, 1000]
- name: an uncovered turn is not charged for a pause
  turn: {time_bank_seconds: 10}
  steps:
    - [0.1, receive, turn.uncovered, {}]
    - [22, publish, table.paused, {}]
    - [52, publish, table.resumed, {}]
    - [53, act, call, {}]
  ends: [53, player, call]
  charges: [53, 3000]
- name: an uncovered turn is charged until its backdated pause
  turn: {time_bank_seconds: 10}
  steps:
    - [0.1, receive, turn.uncovered, {}]
    - [24, publish, table.paused, {time: 22}]
    - [40, act, call, {}]
  ends: [40, player, call]
  charges: [40, 2000]
- name: an uncovered turn uses an extension before its bank
  turn: {time_bank_seconds: 10}
  steps:
    - [0.1, receive, turn.uncovered, {}]
    - [10, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 15}]
    - [36, act, call, {}]
  ends: [36, player, call]
  charges: [36, 1000]
- name: an extension does not refund an uncovered turn's bank
  turn: {time_bank_seconds: 10}
  steps:
    - [0.1, receive, turn.uncovered, {}]
    - [24, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 15}]
    - [26, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 5}]
    - [30, act, call, {}]
  ends: [30, player, call]
  charges: [30, 4000]
- name: an uncovered turn's bank runs on after an extension
  turn: {time_bank_seconds: 10}
  steps:
    - [0.1, receive, turn.uncovered, {}]
    - [24, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 15}]
    - [41, act, call, {}]
  ends: [41, player, call]
  charges: [41, 6000]
- name: an uncovered turn is not charged for a stall
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {}], [21, stall, "", {seconds: 3}], [26, act, call, {}]]
  ends: [26, player, call]
  charges: [26, 3000]
- name: an uncovered turn's stall is not given back twice
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {}], [21, stall, "", {seconds: 13}]]
  ends: [47, fallback, fold]
  charges: [47, 10000]
- name: a cancelled uncovered turn is free
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {}], [24, publish, hand.ended, {hand_id: h1}]]
  ends: [24, cancelled]
  charges: [24, 0]
- name: a refused turn uses no bank
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, event.refused, {}], [24, act, call, {}]]
  ends: [24, player, call]
  charges: [24, 0]
- name: a failed turn uses no bank
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {reason: failed}], [24, act, call, {}]]
  ends: [24, player, call]
  charges: [24, 0]
- name: an expired turn uses no bank
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {reason: expired}]]
  ends: [58, fallback, fold]
  charges: [58, 0]
- name: an uncovered shadow turn uses no bank
  turn: {time_bank_seconds: 10}
  shadow: true
  steps: [[0.1, receive, turn.uncovered, {}], [24, act, call, {}]]
  ends: [24, player, call]
  charges: [24, 0]
- name: a repeated turn.uncovered is not late
  turn: {time_bank_seconds: 10}
  steps: [[0.1, receive, turn.uncovered, {}], [26, receive, turn.uncovered, {}]]
  ends: [30, fallback, fold]
  charges: [30, 10000]
- name: a slow turn.uncovered is in time before the bank
  turn: {time_bank_seconds: 10}
  steps: [[19, receive, turn.uncovered, {}]]
  ends: [30, fallback, fold]
  charges: [30, 10000]
- name: a slow turn.uncovered is in time during a pause
  turn: {time_bank_seconds: 10}
  steps:
    - [5, publish, table.paused, {}]
    - [40, receive, turn.uncovered, {}]
    - [45, publish, table.resumed, {}]
  ends: [70, fallback, fold]
  charges: [70, 10000]
- name: a slow turn.uncovered adds nothing without a bank
  turn: {time_bank_seconds: 0}
  steps: [[26, receive, turn.uncovered, {}]]
  ends: [26, fallback, fold]
  charges: [26, 0]
- name: an action after a late turn.uncovered is free
  turn: {time_bank_seconds: 10}
  steps: [[26, receive, turn.uncovered, {}], [28, act, call, {}]]
  ends: [28, player, call]
  charges: [28, 0]
- name: a late turn.uncovered has hidden a short bank
  turn: {time_bank_seconds: 1}
  steps: [[21.2, receive, turn.uncovered, {}]]
  ends: [49, fallback, fold]
  charges: [49, 0]
- name: an extension does not excuse a late turn.uncovered
  turn: {time_bank_seconds: 10}
  steps:
    - [25, publish, turn.extended, {seat: 1, turn_id: u1, seconds: 15}]
    - [26, receive, turn.uncovered, {}]
    - [28, act, call, {}]
  ends: [28, player, call]
  charges: [28, 0]
- name: ordinary latency does not make a chess clock's turn free
  turn: {turn_seconds: 0.05, time_bank_seconds: 10}
  steps: [[1, receive, turn.uncovered, {}], [4.05, act, call, {}]]
  ends: [4.05, player, call]
  charges: [4.05, 4000]
- name: ordinary latency earns no allowance for the last of a bank
  turn: {turn_seconds: 0.05, time_bank_seconds: 0.05}
  steps: [[0.3, receive, turn.uncovered, {}]]
  ends: [0.3, fallback, fold]
  charges: [0.3, 50]
- name: a slow worker makes a chess clock's turn free
  turn: {turn_seconds: 0.05, time_bank_seconds: 10}
  steps: [[2, receive, turn.uncovered, {}], [4, act, call, {}]]
  ends: [4, player, call]
  charges: [4, 0]
- name: a player who stalls the engine cannot make turn.uncovered late
  turn: {turn_seconds: 0.05, time_bank_seconds: 10}
  steps: [[0, stall, "", {seconds: 3}], [3.1, receive, turn.uncovered, {}], [8.05, act, call, {}]]
  ends: [8.05, player, call]
  charges: [8.05, 5000]
