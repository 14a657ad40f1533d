# Example messages for the JSON Schemas and the AsyncAPI document.

# One sequence at table t1, in time order. It starts with player p9 disconnecting and being folded,
# and need not include every event type. The default `data` is the example in the type's declaration.
inputs:
  - {name: player.connected, id: g1-880, time: "20:14:50", seat: 4}
  - {name: turn.started, id: 9f2c-1, time: "20:15:00.250", seat: 4}
  - {name: player.disconnected, id: g1-884, time: "20:15:07", seat: 4}
  - {name: turn.acted, id: 9f2c-2, time: "20:15:49", seat: 4}
  - name: turn.started
    id: 9f2c-3
    time: "20:15:49.100"
    seat: 5
    traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
    data: {hand_id: h77, turn_id: h77-13, player_id: p2, turn_seconds: 20, format: cash,
      kind: betting, variant: No Limit Hold'em, street: flop, policy: adda52, connected: true,
      stack: "98.50", to_call: "0", contributed: "1.00", pots: ["5.50", "1.20"], big_blind: "1.00",
      contributed_voluntarily: "0.00", time_bank_seconds: 30, protection_left: 1}
  - {name: turn.extended, id: 9f2c-4, time: "20:15:55", seat: 5}
  - {name: table.paused, id: 9f2c-5, time: "20:15:58"}
  - {name: table.resumed, id: 9f2c-6, time: "20:16:20"}
  - {name: turn.cancelled, id: 9f2c-7, time: "20:16:40", seat: 5}
  - {name: hand.ended, id: 9f2c-8, time: "20:16:50"}
  - name: turn.started
    id: 9f2c-9
    time: "20:17:00"
    seat: 6
    data: {hand_id: h78, turn_id: h78-3, player_id: p5, turn_seconds: 15, format: cash,
      kind: discard, variant: Crazy Pineapple, cards: [As, 7d, 7c]}
  - {name: card.chosen, id: g1-910, time: "20:17:05", seat: 6}
  - name: turn.started
    id: 9f2c-11
    time: "20:17:30"
    seat: 1
    data: {hand_id: h79, turn_id: h79-1, player_id: p6, turn_seconds: 10, format: cash,
      kind: bring_in, variant: Seven Card Stud, time_bank_seconds: 15}
  - name: turn.started
    id: 9f2c-12
    time: "20:17:40"
    seat: 2
    data: {hand_id: h80, turn_id: h80-4, player_id: p7, turn_seconds: 20, format: cash,
      kind: draw, variant: Five Card Draw}
  - {name: seat.vacated, id: 9f2c-13, time: "20:18:00", seat: 4}
  - {name: protection.reset, id: 9f2c-14, time: "20:18:10"}
  - {name: gateway.reset, id: g1-1, time: "20:18:20"}
  - {name: table.closed, id: 9f2c-15, time: "20:18:30"}

shared:
  - &p9 {table_id: t1, seat: 4, hand_id: h77, turn_id: h77-12, player_id: p9}
  - &no_seat {table_id: null, seat: null}
  - &adda52 {name: adda52, digest: e907eb11ad61dd63}
  - &house {name: house, digest: 5d41402abc4b2a76}
  - &detail >-
    data.to_call: must be an integer in minor units or a decimal string such as "0.50", not a JSON
    float

# The fields of the models in statecharts/messages/outputs.py.
outputs:
  decision.made:
    - {<<: *p9, at: 2026-03-01T20:15:48.250Z, seq: 4, action: fold, card: null, rule: grace-expired,
      basis: published, policy: *adda52, connected: false, to_call: 100, time_bank_used_ms: 0, late_ms: 0}
    - {at: 2026-03-01T20:17:18Z, table_id: t1, seat: 6, hand_id: h78, turn_id: h78-3, player_id: p5,
      seq: 3, action: discard, card: 7d, rule: chosen-card, basis: assumed, policy: *adda52,
      connected: true, to_call: null, time_bank_used_ms: 0, late_ms: 0}
    - {<<: *p9, at: 2026-03-01T21:02:10Z, hand_id: h91, turn_id: h91-7, seq: 31, action: protect,
      card: null, rule: all-in-protected, basis: assumed, policy: *house, connected: false,
      to_call: "2.50", time_bank_used_ms: 4000, late_ms: 2, budget_left_ms: 61500,
      protection_left: 0, trace: {parent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01}}
  seat.changed:
    - {<<: *p9, at: 2026-03-01T20:15:20.250Z, seq: 2, from_: acting, to: buffer, trigger: deadline,
      until: 2026-03-01T20:15:23.250Z, act_by: 2026-03-01T20:15:48.250Z, connected: false}
    - {<<: *p9, at: 2026-03-01T20:15:48.250Z, seq: 5, from_: disconnection_grace, to: auto_action,
      trigger: deadline, until: null, act_by: null, connected: false, time_bank_used_ms: 0}
    - {<<: *p9, at: 2026-03-01T21:01:03.120Z, hand_id: h91, turn_id: h91-2, seq: 28,
      from_: returned, to: idle, trigger: turn.acted, until: null, act_by: null, connected: true,
      time_bank_used_ms: 12250, budget_left_ms: 97870}
  seat.advice:
    - {<<: *p9, at: 2026-03-01T20:15:48.250Z, seq: 6, policy: *house, advice: sit_out,
      when: hand_end, decisions: 2, hands: 2, at_most_seconds: 600}
    - {<<: *p9, at: 2026-03-01T20:31:12Z, hand_id: h84, turn_id: h84-6, seq: 19, policy: *house,
      advice: vacate, when: at_once, decisions: 9, hands: 5, at_most_seconds: null}
  turn.uncovered:
    - {at: 2026-03-01T20:17:40Z, table_id: t1, seat: 2, hand_id: h80, turn_id: h80-4, player_id: p7,
      seq: 1, policy: *adda52, reason: kind}
  event.refused:
    - {<<: *p9, at: 2026-03-01T20:15:00.262Z, refused_source: /engines/ring-3, refused_id: 9f2c-0,
      code: invalid, detail: *detail, body_digest: "", recipient: /engines/ring-3,
      refused_user: engine}
    - {<<: *no_seat, at: 2026-03-01T20:15:00.262Z, refused_source: null, refused_id: null,
      hand_id: null, turn_id: null, player_id: null, code: malformed, body_digest: "",
      detail: not a JSON object; send a CloudEvent in structured mode}
  table.state:
    - at: 2026-03-01T20:15:21Z
      table_id: t1
      seat: null
      paused: false
      opened_by: /engines/ring-3
      default_policy: adda52
      allowances: [{policy: adda52, seconds: 43, turn_time_factor: 0}]
      seats:
        - {seat: 4, state: buffer, seq: 2, hand_id: h77, turn_id: h77-12, player_id: p9,
          engine: /engines/ring-3, connected: false, until: "2026-03-01T20:15:23.250000Z",
          act_by: "2026-03-01T20:15:48.250000Z"}
  table.taken:
    - {at: 2026-03-01T20:15:21Z, table_id: t1, seat: null, recipient: /engines/ring-3,
      opened_by: /engines/ring-4, opened_us: 1772395200000000}

dead_letter:
  code: invalid
  detail: *detail
  received: "2026-03-01T20:15:00.262000Z"
