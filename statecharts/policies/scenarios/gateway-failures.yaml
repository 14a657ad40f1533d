# Whose turn a gateway's failure impairs. A connected player is folded at 23 s. An impaired turn has a grace
# period until 38 s, or until 53 s if the player was cut off.
policy: adda52
x-values:
  - &spare [-60, gateway.heartbeat, {source: /spare, ttl_seconds: 600}]  # Another gateway is serving, so there is no hold.
  - &bet {to_call: 100, contributed: 50, pots: [450]}
  - &start [0, turn.started, *bet]
  - &with-bank [0, turn.started, {<<: *bet, time_bank_seconds: 10}]
  - &connect [-60, player.connected]
  - &ttl {ttl_seconds: 2.5}
  - &reset {gateway: /scenario}
  - &restart {reason: server-restart}
  - &elsewhere {source: /other, session_id: s2}
  - &moves {<<: *elsewhere, sole: true}
  - &unimpaired [[23, fold]]
  - &impaired [[38, fold]]
scenarios:
  - name: a connect wins a tie with its gateway's reset
    events: [*start, [5, player.connected], [5, gateway.reset, *reset]]
    decisions: *unimpaired
  - name: a gateway's second reset ends the sessions that it opened after the first
    events: [[-90, gateway.reset, *reset], *connect, *start, [5, gateway.reset, *reset]]
    decisions: [[53, fold, {rule: grace-expired}]]
  - name: a reset at the very start of the turn impairs it for a player who had left
    events: [*connect, [-30, player.disconnected], [0, gateway.reset, *reset], *with-bank]
    time_bank_used: [[48, 0]]
  - name: a reset before the turn does not
    events: [*connect, [-30, player.disconnected], [-1, gateway.reset, *reset], *with-bank]
    time_bank_used: [[48, 10]]
  - name: a reset impairs a turn whose start it has overtaken, although the player is back elsewhere
    events:
      - [0, player.connected]
      - [0.2, player.disconnected, {reason: closed}]
      - [0.5, gateway.reset, *reset]
      - [1, player.connected, *elsewhere]
      - [0, turn.started, {<<: *bet, arrives: 1.5}]
    decisions: *impaired
  - name: losing one of two sessions at the very start of the turn stops its clock
    events: [*connect, [-30, player.connected, *elsewhere], [0, player.disconnected, *restart], *start]
    decisions: [[53, fold]]
  - name: a turn that starts in the last second of the stop gets that second, and is free
    events: [*connect, [-14, player.disconnected, *restart], *with-bank]
    time_bank_used: [[49, 0]]
  - name: a turn that starts as the stop ends is charged
    events: [*connect, [-15, player.disconnected, *restart], *with-bank]
    time_bank_used: [[48, 10]]
  - name: a session that is closed a second time for a restart does not stop the clock again
    events: [[-60, player.disconnected, *restart], *start, [5, player.disconnected, *restart]]
    decisions: [[38, fold]]
  - name: a pause after the stop does not lengthen the stop
    events: [*connect, *start, [5, player.disconnected, *restart], [30, table.paused], [40, table.resumed]]
    decisions: [[63, fold]]
  - name: a failure in the buffer does not start the time bank again
    events: [*connect, [0, turn.started, {time_bank_seconds: 10}], [31, player.disconnected, *restart]]
    states: [[0, acting], [20, time_bank], [30, buffer, 33], [31, buffer, 48], [48, auto_action]]

  - name: a crash impairs the turn of a player who moved after the last heartbeat
    events: [*connect, *start, [9, gateway.heartbeat, *ttl], [10, player.connected, *moves]]
    decisions: *impaired
  - name: a crash does not affect a player who had moved by the last heartbeat
    events: [*connect, *start, [10, gateway.heartbeat, *ttl], [10, player.connected, *moves]]
    decisions: *unimpaired
  - name: a crash does not affect a player who had moved before the turn
    events: [*connect, [-2, gateway.heartbeat, *ttl], [-1, player.connected, *moves], *start]
    decisions: *unimpaired
  - name: a crash does not affect a player whose session id another player has on that gateway
    events:
      - [-60, player.connected, {player_id: p2}]
      - [-60, player.connected, {source: /other}]
      - *start
      - [5, gateway.heartbeat, *ttl]
    decisions: *unimpaired
  - name: a clean stop does not affect a player who had left, even during an earlier silence
    events:
      - *spare
      - *connect
      - [-50, gateway.heartbeat, *ttl]
      - [-40, player.disconnected]
      - [-30, gateway.reset, *reset]
      - *with-bank
    time_bank_used: [[48, 10]]

  - name: a player keeps the free check if their gateway was silent when the turn ended, and then recovered
    events:
      - *spare
      - *connect
      - [-30, gateway.heartbeat, *ttl]
      - [0, turn.started, {policy: ninestacks}]
      - [25, gateway.heartbeat, {ttl_seconds: 120}]
      - [30, player.disconnected]
    decisions: [[95, check]]
  - name: they also keep it if they came back through another gateway
    events:
      - *spare
      - *connect
      - [-30, gateway.heartbeat, *ttl]
      - [0, turn.started, {policy: ninestacks}]
      - [21, player.connected, *elsewhere]
      - [30, player.disconnected, *elsewhere]
    decisions: [[95, check]]

  - name: a reason that is not in the protocol is not the operator's failure
    events: [*connect, *start, [5, player.disconnected, {reason: gateway-failed}]]
    decisions: [[38, fold]]
  - name: a player who kept another session gets no stop for a crash before the turn
    events: [*connect, [-50, player.connected, *elsewhere], [-5, gateway.heartbeat, *ttl], *start]
    decisions: *impaired
  - name: a crash does not affect a player whose session on that gateway had closed, and who is back
    events:
      - *connect
      - *start
      - [9, gateway.heartbeat, *ttl]
      - [10, player.disconnected]
      - [11, player.connected, *elsewhere]
    decisions: *unimpaired
