# A player whom the operator cuts off: the turn's clock stops for 15 s while they come back.
policy: adda52
x-values:
  - &spare [-60, gateway.heartbeat, {source: /spare, ttl_seconds: 600}]  # Another gateway is serving, so there is no hold.
  - &in {to_call: 100, contributed: 50, pots: [450]}
  - &grid {<<: *in, policy: gridpoker, format: tournament}
  - &party {<<: *in, policy: partypoker-classic}
  - &connect [-60, player.connected]
  - &reset {gateway: /scenario}
  - &restart {reason: server-restart}
  - &elsewhere {source: /other, session_id: s2}
  - &ttl {ttl_seconds: 2.5}
scenarios:
  - name: a player whom a gateway crash cuts off for most of the turn can still act
    events:
      - [-5, player.connected, {session_id: s1, source: /g1}]
      - [0, turn.started, {<<: *in, contributed: 0}]
      - [2, gateway.heartbeat, {ttl_seconds: 2.5, source: /g1}]
      - [21, player.connected, {session_id: s2, source: /g2}]
      - [25, turn.acted, {by: player}]
    decisions: []
  - name: a gateway deployment late in the turn does not fold a player under a policy without grace
    events:
      - [-5, player.connected, {session_id: s1, source: /g1}]
      - [0, turn.started, {<<: *in, policy: gridpoker, format: tournament}]
      - [16.5, gateway.heartbeat, {ttl_seconds: 2.5, source: /g1}]
      - [17, gateway.reset, {gateway: /g1, source: /g1}]
      - [19.5, player.connected, {session_id: s2, source: /g2}]
      - [22.5, turn.acted, {by: player}]
    decisions: []
  - name: a socket that the server closes for a restart stops the clock and uses no protection
    events:
      - [-5, player.connected, {session_id: s1, source: /g1}]
      - [0, turn.started, {<<: *in, policy: partypoker-classic}]
      - [18, player.disconnected, {session_id: s1, source: /g1, reason: server-restart}]
      - [39, turn.acted, {by: decision}]
      - [40, player.connected, {session_id: s2, source: /g1}]
      - [100, turn.started, {<<: *in, hand_id: h2, turn_id: h2-1, policy: partypoker-classic}]
      - [105, player.disconnected, {session_id: s2, source: /g1}]
    decisions: [[38, protect], [120, protect]]
  - name: a deployment gives nothing to a player who had already left
    events:
      - *spare
      - [-60, player.connected, {session_id: s1, source: /g1}]
      - [-30, player.disconnected, {session_id: s1, source: /g1}]
      - [-10.5, gateway.heartbeat, {ttl_seconds: 2.5, source: /g1}]
      - [-10, gateway.reset, {gateway: /g1, source: /g1}]
      - [0, turn.started, {to_call: 0, contributed: 200, pots: [900], policy: ninestacks}]
    decisions: [[95, fold]]
    advice: [[95, vacate]]

  # The stop
  - name: it is announced at once, and a return does not shorten it
    events: [*connect, [0, turn.started, *grid], [17, gateway.reset, *reset], [18, player.connected, *elsewhere]]
    states: [[0, acting, 20], [17, acting, 35], [35, auto_action]]
  - name: it happens once per turn
    events:
      - *connect
      - [0, turn.started, *grid]
      - [2, gateway.reset, *reset]
      - [3, player.connected, *elsewhere]
      - [30, player.disconnected, {<<: *elsewhere, reason: server-restart}]
    decisions: [[35, fold]]
  - name: it happens in a discard
    events: [*connect, [0, turn.started, {kind: discard, cards: [As, Kd, 7d]}], [19, player.disconnected, *restart]]
    decisions: [[38, discard]]
  - name: it happens in a turn that is already impaired
    events:
      - *connect
      - [0, turn.started, *grid]
      - [1, player.disconnected]
      - [2, gateway.reset, *reset]
      - [3, player.connected, *elsewhere]
      - [19, player.disconnected, {<<: *elsewhere, reason: server-restart}]
    decisions: [[35, fold]]
  - name: it happens in the grace period
    events:
      - *connect
      - [0, turn.started, *in]
      - [5, player.disconnected]
      - [30, player.connected, *elsewhere]
      - [37, player.disconnected, {<<: *elsewhere, reason: server-restart}]
    decisions: [[53, fold]]
  - name: it counts from when the service learns of the failure
    events: [*connect, [0, turn.started, *grid], [-30, player.disconnected, {<<: *restart, arrives: 19}]]
    decisions: [[35, fold]]
  - name: it does not run during a pause
    events: [*connect, [0, turn.started, *grid], [5, table.paused], [10, gateway.reset, *reset], [20, table.resumed]]
    decisions: [[50, fold]]
  - name: another player's session in the seat does not cause it
    events: [[-5, player.connected, {player_id: p2}], [0, turn.started, *grid], [5, gateway.reset, *reset]]
    decisions: [[20, fold]]
  - name: a player who has left does not get it
    events: [*connect, [0, turn.started, *grid], [4, player.disconnected, {reason: closed}], [5, gateway.reset, *reset]]
    decisions: [[20, fold]]

  # A turn that starts during the stop
  - name: a turn that starts within the stop gets the rest of it
    events: [*connect, [-6, player.disconnected, *restart], [0, turn.started, *grid]]
    decisions: [[29, fold]]
  - name: not if the player is back
    events: [*connect, [-6, gateway.reset, *reset], [-2, player.connected, *elsewhere], [0, turn.started, *grid]]
    decisions: [[20, fold]]
  - name: nor if they have been back and left again
    events:
      - *connect
      - [-6, gateway.reset, *reset]
      - [-4, player.connected, *elsewhere]
      - [-2, player.disconnected, *elsewhere]
      - [0, turn.started, *grid]
    decisions: [[20, fold]]
  - name: nor if their gateway has recovered and they have then left
    events:
      - *connect
      - [-9, gateway.heartbeat, *ttl]
      - [-4, gateway.heartbeat, {ttl_seconds: 60}]
      - [-2, player.disconnected]
      - [0, turn.started, *grid]
    decisions: [[20, fold]]
  - name: a start that is still on its way when the player returns gets the rest
    events:
      - *connect
      - [-6, gateway.reset, *reset]
      - [0.5, player.connected, *elsewhere]
      - [0, turn.started, {<<: *grid, arrives: 1}]
    decisions: [[29, fold]]

  # The action
  - name: a player who is back just before the later end keeps all-in protection
    events: [*connect, [0, turn.started, *party], [17, gateway.reset, *reset], [34, player.connected, *elsewhere]]
    decisions: [[38, protect]]
  - name: a player who returns and leaves again keeps the free check
    events:
      - *spare
      - *connect
      - [0, turn.started, {policy: ninestacks}]
      - [5, gateway.heartbeat, *ttl]
      - [30, player.connected, *elsewhere]
      - [31, player.disconnected, *elsewhere]
    decisions: [[110, check]]

  # The silence after a clean stop
  - name: it gives nothing to a player who left after the last heartbeat
    events:
      - *spare
      - *connect
      - [-10.5, gateway.heartbeat, *ttl]
      - [-10.2, player.disconnected, {reason: closed}]
      - [-10, gateway.reset, *reset]
      - [0, turn.started, {policy: ninestacks}]
    decisions: [[95, fold]]
  - name: it covers a player whose socket was closed for the restart
    events:
      - *spare
      - *connect
      - [-31, player.disconnected, *restart]
      - [-30.5, gateway.heartbeat, *ttl]
      - [-30, gateway.reset, *reset]
      - [0, turn.started, {policy: ninestacks}]
    decisions: [[95, check]]
    advice: []
  - name: an unannounced silence still covers a player who had left
    events: [*spare, *connect, [-30, player.disconnected], [-10, gateway.heartbeat, *ttl], [0, turn.started, {policy: ninestacks}]]
    decisions: [[95, check]]
    advice: []
  - name: so does a crash after a restart under the same source
    events:
      - *spare
      - *connect
      - [-30, player.disconnected]
      - [-21, gateway.heartbeat, *ttl]
      - [-20, gateway.reset, *reset]
      - [-10, gateway.heartbeat, *ttl]
      - [0, turn.started, {policy: ninestacks}]
    decisions: [[95, check]]
