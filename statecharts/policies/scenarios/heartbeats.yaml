# Gateways that stop sending heartbeats. The turn ends at 20 s, or 15 s later if the player is cut off.
policy: adda52
x-values:
  - &spare [-60, gateway.heartbeat, {source: /spare, ttl_seconds: 600}]  # Another gateway is serving, so there is no hold.
  - &connect [0, player.connected]
  - &free [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
  - &bet [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
  - &ttl {ttl_seconds: 2.5}
  - &lasting {ttl_seconds: 60}
  - &connected [[23, fold, {rule: turn-timeout}]]
  - &recovered [[53, fold, {rule: turn-timeout}]]
  - &grace [[53, fold, {rule: grace-expired}]]
scenarios:
  - name: an expiry after the turn ends counts from the last heartbeat
    events: [*spare, *connect, *bet, [19.5, gateway.heartbeat, *ttl]]
    decisions: *grace
  - name: an expiry exactly at a deadline comes first
    events: [*spare, *connect, *bet, [20, gateway.heartbeat, {ttl_seconds: 3}]]
    decisions: *grace
  - name: other gateways are unaffected
    events: [*connect, *bet, [5, gateway.heartbeat, {ttl_seconds: 2.5, source: /other}]]
    decisions: *connected
  - name: a gateway whose clock is behind does not expire early
    events: [*connect, *bet, [-41, gateway.heartbeat, {ttl_seconds: 5, arrives: 19}]]
    decisions: *connected
  - name: a future-dated heartbeat does not hide later ones
    events: [*spare, *connect, *bet, [9000, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 5}], [19, gateway.heartbeat, *lasting]]
    decisions: *recovered
  - name: a gateway recovers after its clock is set back
    events:
      - *connect
      - *bet
      - [13, gateway.heartbeat, *ttl]
      - [-86, gateway.heartbeat, {ttl_seconds: 2.5, arrives: 14}]
      - [-81, gateway.heartbeat, {ttl_seconds: 60, arrives: 19}]
    decisions: *recovered
  - name: duplicate and reordered heartbeats restore nothing
    events:
      - *spare
      - *connect
      - *bet
      - [9, gateway.heartbeat, *ttl]
      - [1, gateway.heartbeat, {ttl_seconds: 60, arrives: 19}]
      - [9, gateway.heartbeat, {ttl_seconds: 60, arrives: 19}]
    decisions: *grace
  - name: a session opened after the expiry counts as connected
    events: [*bet, [5, gateway.heartbeat, {ttl_seconds: 5}], [19, player.connected]]
    decisions: *connected
  - name: a session opened after the expiry also expires
    events: [*spare, *bet, [5, gateway.heartbeat, *ttl], [10, player.connected]]
    decisions: *grace
  - name: a disconnect outlasts the recovery
    events: [*spare, *connect, *bet, [5, gateway.heartbeat, *ttl], [10, player.disconnected], [19, gateway.heartbeat, *lasting]]
    decisions: *grace
  - name: a reset outlasts the recovery
    events:
      - *spare
      - *connect
      - *bet
      - [5, gateway.heartbeat, *ttl]
      - [10, gateway.reset, {gateway: /scenario}]
      - [19, gateway.heartbeat, *lasting]
    decisions: *grace
  - name: a gateway that restarts without heartbeats stays monitored
    events: [*spare, *bet, [5, gateway.heartbeat, *ttl], [6, gateway.reset, {gateway: /scenario}], [7, player.connected]]
    decisions: *grace
  - name: a restart within the TTL counts from the last heartbeat
    events: [*spare, *connect, *bet, [19, gateway.heartbeat, *ttl], [20.5, gateway.reset, {gateway: /scenario}]]
    decisions: *grace
  - name: the first heartbeat after a restart overtakes the reset
    events:
      - *spare
      - *connect
      - *bet
      - [19, gateway.heartbeat, *ttl]
      - [20.6, gateway.heartbeat, *ttl]
      - [20.5, gateway.reset, {gateway: /scenario, arrives: 20.7}]
    decisions: *grace
  - name: unknown presence earns the buffer, and no rule claims that the player was disconnected
    events: [*spare, *connect, *free, [5, gateway.heartbeat, *ttl]]
    decisions: [[38, check, {rule: turn-timeout}]]
  - name: a recovery before the turn ends keeps the grace period
    events: [*spare, *connect, *bet, [5, gateway.heartbeat, *ttl], [19, gateway.heartbeat, *lasting]]
    decisions: *recovered
  - name: a recovery in the buffer keeps the grace period
    events: [*spare, *connect, *bet, [5, gateway.heartbeat, *ttl], [36, gateway.heartbeat, *lasting]]
    states: [[0, acting, 20], [7.5, acting, 35], [35, buffer, 38], [38, returned, 53], [53, auto_action]]
