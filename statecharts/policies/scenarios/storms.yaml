# Disconnect storms (mass disconnects), under a fictional policy with a threshold of two players.
# Rows start with a time in seconds. See statecharts/policies/README.md for the format.
policy:
  name: storms
  grace: [{seconds: 15}]
  storm: {share: 0.5, within_seconds: 5, at_least_players: 2, hold_seconds: 60}
scenarios:
  - name: decisions are postponed when two of three players disconnect within 5 s
    events:
      - [0, turn.started, {table: t1, to_call: 0, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t2, to_call: 100, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t3, to_call: 100, contributed: 0, pots: [450]}]
      - [1, player.disconnected, {table: t1}]
      - [6, player.disconnected, {table: t2}]            # exactly five seconds later: too far apart
      - [7, player.disconnected, {table: t3}]
    storms: [[7, 2, 3, {gateway: null, held_until: 67}], [7, 2, 3, {gateway: /scenario}]]
    decisions:
      - [67, check, {table: t1, rule: check-after-grace}]
      - [67, fold, {table: t2, rule: grace-expired}]
      - [67, fold, {table: t3, rule: grace-expired}]
  - name: player who reconnects during the hold may act
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [450]}]
      - [0, turn.started, {table: t2, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [5, player.disconnected, {table: t2}]
      - [30, player.connected, {session_id: s2}]
      - [40, turn.acted, {}]
    states:
      - [0, acting, 20]
      - [0, acting, 20, {table: t2}]
      - [20, storm_hold, 65]
      - [20, buffer, 23, {table: t2}]
      - [23, disconnection_grace, 38, {table: t2}]
      - [30, returned, 65]
      - [38, storm_hold, 65, {table: t2}]
      - [40, idle]
      - [65, auto_action, null, {table: t2}]
    decisions: [[65, fold, {table: t2}]]
  - name: connected player gets only the wait for a disconnect report
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t2, to_call: 100, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t3, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {table: t2}]
      - [5, player.disconnected, {table: t3}]
    decisions:
      - [23, check, {rule: turn-timeout}]
      - [65, fold, {table: t2}]
      - [65, fold, {table: t3}]
  - name: storms are detected per gateway and across gateways
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t2, to_call: 100, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t3, to_call: 0, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t4, to_call: 0, contributed: 50, pots: [450]}]
      - [1, player.connected, {source: /gateways/a}]
      - [1, player.connected, {table: t2, source: /gateways/a}]
      - [1, player.connected, {table: t3, source: /gateways/b}]
      - [1, player.connected, {table: t4, source: /gateways/b}]
      - [5, gateway.reset, {gateway: /gateways/a}]
      - [6, player.disconnected, {table: t4, source: /gateways/b}]
    storms:
      - [5, 2, 2, {gateway: /gateways/a, held_until: 65}]
      - [6, 3, 4, {gateway: null, held_until: 66}]
  - name: an expired gateway heartbeat starts a storm
    events:
      - [0, turn.started]
      - [0, turn.started, {table: t2}]
      - [1, player.connected]
      - [1, player.connected, {table: t2}]
      - [2, gateway.heartbeat, {ttl_seconds: 3}]
    storms: [[5, 2, 2, {gateway: null}], [5, 2, 2, {gateway: /scenario}]]
  - name: one disconnected player out of four is not a storm
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t2, to_call: 100, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t3, to_call: 100, contributed: 50, pots: [450]}]
      - [0, turn.started, {table: t4, to_call: 100, contributed: 50, pots: [450]}]
      - [1, player.connected, {source: /gateways/b, table: t4}]
      - [5, player.disconnected, {source: /gateways/b, session_id: s2, table: t4}]
      - [5, player.disconnected, {source: /gateways/c, table: t1}]
    storms: []
  - name: disconnect reported after the turn ends gets the hold
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], table: t2}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], table: t3}]
      - [5, player.disconnected, {table: t2}]
      - [5, player.disconnected, {table: t3}]
      - [19, player.disconnected, {session_id: s1, arrives: 21}]
    decisions: [[65, check], [65, fold, {table: t2}], [65, fold, {table: t3}]]
  - name: the hold continues through reconnects, disconnects and a gateway's recovery
    events:
      - [0, player.connected]
      - [0, turn.started]
      - [0, turn.started, {table: t2}]
      - [5, player.disconnected, {table: t2, source: /other}]
      - [5, gateway.heartbeat, {ttl_seconds: 1}]
      - [10, turn.acted, {table: t2}]
      - [30, gateway.heartbeat, {ttl_seconds: 60}]
      - [40, player.disconnected]
    states:
      - [0, acting, 20]
      - [0, acting, 20, {table: t2}]
      - [10, idle, null, {table: t2}]
      - [20, buffer, 23]
      - [23, storm_hold, 66]
      - [30, returned, 66]
      - [40, storm_hold, 66]
      - [66, auto_action]
