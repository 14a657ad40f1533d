# Gateways that stop sending heartbeats. The turn ends at 20 s.
policy: adda52
x-values:
  - &connect [0, player.connected]
  - &free [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
  - &bet [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
  - &ttl {ttl_seconds: 2.5}
  - &connected [[20, check, {rule: turn-timeout}]]
  - &disconnected [[20, check, {rule: check-available}]]
  - &grace [[38, fold, {rule: grace-expired}]]
scenarios:
  - name: an expiry after the turn ends counts from the last heartbeat
    events: [*connect, *bet, [19.5, gateway.heartbeat, *ttl]]
    decisions: *grace
  - name: an expiry exactly at a deadline comes first
    events: [*connect, *free, [17.5, gateway.heartbeat, *ttl]]
    decisions: *disconnected
  - name: other gateways are unaffected
    events: [*connect, *free, [5, gateway.heartbeat, {ttl_seconds: 2.5, source: /other}]]
    decisions: *connected
  - name: a gateway whose clock is behind does not expire early
    events: [*connect, *free, [-41, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 19}]]
    decisions: *connected
  - name: a future-dated heartbeat does not hide later ones
    events: [*connect, *free, [9000, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 5}], [19, gateway.heartbeat, *ttl]]
    decisions: *connected
  - name: a gateway recovers after its clock is set back
    events:
      - *connect
      - *free
      - [13, gateway.heartbeat, *ttl]
      - [-86, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 14}]
      - [-81, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 19}]
    decisions: *connected
  - name: duplicate and reordered heartbeats restore nothing
    events:
      - *connect
      - *free
      - [9, gateway.heartbeat, *ttl]
      - [1, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 19}]
      - [9, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 19}]
    decisions: *disconnected
  - name: a session opened after the expiry counts as connected
    events: [*free, [5, gateway.heartbeat, *ttl], [19, player.connected]]
    decisions: *connected
  - name: a session opened after the expiry also expires
    events: [*free, [5, gateway.heartbeat, *ttl], [10, player.connected]]
    decisions: *disconnected
  - name: a disconnect outlasts the recovery
    events: [*connect, *free, [5, gateway.heartbeat, *ttl], [10, player.disconnected], [19, gateway.heartbeat, *ttl]]
    decisions: *disconnected
  - name: a reset outlasts the recovery
    events:
      - *connect
      - *free
      - [5, gateway.heartbeat, *ttl]
      - [10, gateway.reset, {gateway: /scenario}]
      - [19, gateway.heartbeat, *ttl]
    decisions: *disconnected
  - name: a gateway that restarts without heartbeats is no longer monitored
    events: [*free, [5, gateway.heartbeat, *ttl], [6, gateway.reset, {gateway: /scenario}], [7, player.connected]]
    decisions: *connected
  - name: a restart within the TTL counts from the last heartbeat
    events: [*connect, *bet, [19, gateway.heartbeat, *ttl], [20.5, gateway.reset, {gateway: /scenario}]]
    decisions: *grace
  - name: the first heartbeat after a restart overtakes the reset
    events:
      - *connect
      - *bet
      - [19, gateway.heartbeat, *ttl]
      - [20.6, gateway.heartbeat, *ttl]
      - [20.5, gateway.reset, {gateway: /scenario, arrives: 20.7}]
    decisions: *grace
