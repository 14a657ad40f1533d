# Only a decision that the engine applied is charged. So is grace time, unless the turn is cancelled.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
x-values:
  - &bet {to_call: 100, contributed: 50, pots: [450]}
  - &party {<<: *bet, policy: partypoker-classic, connected: false}
  - &protect [0, turn.started, *party]
  - &protect-again [50, turn.started, {<<: *party, hand_id: h2}]
  - &refunded [[20, protect], [70, protect]]
  - &charged [[20, protect], [70, fold]]
  - &magnet {policy: pokermagnet, connected: false}
  - &miss [0, turn.started, *magnet]
  - &miss-again [100, turn.started, {<<: *magnet, hand_id: h2}]
  - &ggpoker {<<: *bet, policy: ggpoker}
  - &drop [5, player.disconnected]
scenarios:
  - name: a cancellation refunds protection
    events: [*protect, [21, turn.cancelled], *protect-again]
    decisions: *refunded
  - name: the engine's own action refunds protection
    events: [*protect, [21, turn.acted, {by: engine}], *protect-again]
    decisions: *refunded
  - name: an action that omits its origin counts as the decision
    events: [*protect, [21, turn.acted], *protect-again]
    decisions: *charged
  - name: so does the end of the hand
    events: [*protect, [21, hand.ended], *protect-again]
    decisions: *charged
  - name: a cancelled decision does not count towards advice
    events: [*miss, [61, turn.cancelled], *miss-again]
    advice: []
  - name: neither an action that omits its origin nor its duplicate resets that count
    events: [*miss, [61, turn.acted], [61, turn.acted, {arrives: 62}], *miss-again]
    advice: [[160, vacate]]
  - name: the player's action resets it, including earlier decisions
    events:
      - *miss
      - *miss-again
      - [161, turn.acted, {hand_id: h2, by: player}]
      - [200, turn.started, {<<: *magnet, hand_id: h3}]
    advice: [[160, vacate]]
  - name: an action that arrives after the decision is charged the grace time up to its date
    events:
      - [0, turn.started, *ggpoker]
      - *drop
      - [44, player.connected, {session_id: s2}]
      - [45, turn.acted, {by: player, arrives: 130}]    # 40 seconds used
      - [200, turn.started, {<<: *ggpoker, hand_id: h2}]
      - [205, player.disconnected, {session_id: s2}]
    decisions: [[125, fold], [285, fold]]
  - name: an extension in the grace period is free, but refunds no grace time
    events:
      - [0, turn.started, *ggpoker]
      - *drop
      - [44, player.connected, {session_id: s2}]
      - [45, turn.extended, {seconds: 30}]              # 40 seconds used
      - [55, turn.acted]
      - [200, turn.started, {<<: *ggpoker, hand_id: h2}]
      - [205, player.disconnected, {session_id: s2}]
    decisions: [[285, fold]]
  - name: a limit on the time after a reconnect does not take an extension away
    events: [*miss, [25, turn.extended, {seconds: 30}], [26, player.connected]]
    decisions: [[65, check]]
  - name: a turn is free if its decision missed an extension
    events:
      - [0, turn.started, {<<: *bet, policy: adda52, time_bank_seconds: 10}]
      - [15, turn.extended, {seconds: 30, arrives: 41}]
      - [40, turn.acted, {by: player, arrives: 41}]
    time_bank_used: [[33, 10], [41, 0]]
  - name: or a pause
    events: [*protect, [15, table.paused, {arrives: 22}], [25, table.resumed], [30, turn.acted], *protect-again]
    decisions: *refunded
  - name: but not if the pause came after it
    events: [*protect, [21, table.paused], [25, table.resumed], [30, turn.acted], *protect-again]
    decisions: *charged
  - name: an extension that is dated at the decision was not missed by it
    events: [*protect, [20, turn.extended, {seconds: 30, arrives: 21}], *protect-again]
    decisions: *charged
  - name: a pause that is dated at the decision was not missed by it
    events: [*protect, [20, table.paused, {arrives: 21}], [22, table.resumed], *protect-again]
    decisions: *charged
  - name: a delayed resume refunds nothing
    events: [*protect, [19, table.resumed, {arrives: 21}], *protect-again]
    decisions: *charged
  - name: a delayed extension of an earlier turn refunds nothing
    events:
      - [-10, turn.started, {turn_id: earlier}]
      - [-5, turn.acted, {turn_id: earlier}]
      - *protect
      - [-7, turn.extended, {turn_id: earlier, seconds: 30, arrives: 21}]
      - *protect-again
    decisions: *charged
  - name: a missed extension is refunded although the engine's clock is ahead
    events:
      - [5, turn.started, {<<: *party, arrives: 0}]
      - [24, turn.extended, {seconds: 30, arrives: 25}]
      - *protect-again
    decisions: *refunded
