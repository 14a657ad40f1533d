# A silent gateway under policies that treat connected and disconnected players differently.
# The player gets the longer time and the better action, and is charged nothing for it.
x-values:
  - &spare [-60, gateway.heartbeat, {source: /spare, ttl_seconds: 600}]  # Another gateway is serving, so there is no hold.
  - &connect [0, player.connected]
  - &silent [5, gateway.heartbeat, {ttl_seconds: 2.5}]
scenarios:
  - name: the time bank runs although the policy denies it to disconnected players
    events:
      - *spare
      - *connect
      - [0, turn.started, {policy: relax, to_call: 100, contributed: 50, pots: [450], time_bank_seconds: 60}]
      - *silent
    decisions: [[115, fold]]
    time_bank_used: [[115, 0]]
    advice: []
  - name: the player checks although the policy folds disconnected players
    events: [*spare, *connect, [0, turn.started, {policy: ninestacks}], *silent]
    decisions: [[110, check, {rule: turn-timeout}]]
    advice: []
  - name: all-in protection applies and is not used up
    events:
      - *spare
      - *connect
      - [0, turn.started, {policy: partypoker-classic, to_call: 100, contributed: 50, pots: [450]}]
      - *silent
      - [30, player.disconnected]
      - [31, gateway.heartbeat, {ttl_seconds: 60}]
      - [40, turn.started, {policy: partypoker-classic, hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[38, protect], [60, protect]]
  - name: a recovery does not start the shorter time that follows a reconnect
    events:
      - *spare
      - *connect
      - [0, turn.started, {policy: pokermagnet, to_call: 100, contributed: 50, pots: [450]}]
      - *silent
      - [40, gateway.heartbeat, {ttl_seconds: 60}]
    decisions: [[75, fold, {rule: turn-timeout}]]
  - name: the grace budget is not charged
    events:
      - *connect
      - [0, turn.started, {policy: ggpoker, to_call: 100, contributed: 50, pots: [450]}]
      - *silent
      - [90, gateway.heartbeat, {ttl_seconds: 600}]
      - [91, turn.acted]
      - [100, turn.started, {policy: ggpoker, hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [110, player.disconnected]
    decisions: [[230, fold]]
  - name: nor is it charged after a gateway reset
    events:
      - *connect
      - [0, turn.started, {policy: ggpoker, to_call: 100, contributed: 50, pots: [450]}]
      - [5, gateway.reset, {gateway: /scenario}]
      - [90, player.connected, {session_id: s2}]
      - [91, turn.acted]
      - [100, turn.started, {policy: ggpoker, hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [110, player.disconnected, {session_id: s2}]
    decisions: [[230, fold]]
