# Limits on grace uses, combined with table pauses.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy:
  name: uses
  grace: [{seconds: 30}]
  buffer_seconds: 3
  grace_uses_per_hand: 1
x-spare:
  - &spare [-60, gateway.heartbeat, {source: /spare, ttl_seconds: 600}]  # Another gateway is serving, so there is no hold.
scenarios:
  - name: only the buffer applies once the limit per hand is reached
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [25, player.connected, {session_id: s2}]
      - [26, turn.acted, {}]
      - [30, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
      - [49, player.disconnected, {session_id: s2, arrives: 51}]
    decisions: [[53, fold, {turn_id: h1-2, rule: grace-used-up}]]
  - name: late reconnect report keeps the grace period while the buffer is paused
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [15, player.connected, {}]
      - [18, player.disconnected, {}]
      - [21, table.paused, {}]
      - [19, player.connected, {arrives: 30}]
      - [40, table.resumed, {}]
    decisions: [[72, fold, {rule: turn-timeout}]]
  - name: the first disconnect is covered even if the gateway's heartbeat resumed before its report
    events:
      - *spare
      - [0, player.connected, {session_id: s1, source: /gw}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [15, gateway.heartbeat, {ttl_seconds: 2.5, source: /gw}]
      - [25, gateway.heartbeat, {ttl_seconds: 60, source: /gw}]
      - [18, player.disconnected, {session_id: s1, source: /gw, arrives: 25.1}]
    decisions: [[68, fold, {rule: grace-expired}]]
