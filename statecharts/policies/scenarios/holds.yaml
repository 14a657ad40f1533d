# No player gets through, and sockets that are lost just before a reset. The turn lasts 20 s.
policy: adda52
x-values:
  - &connect [-60, player.connected]
  - &bet {to_call: 100, contributed: 50, pots: [450]}
  - &start [0, turn.started, *bet]
  - &grid {<<: *bet, policy: gridpoker, format: tournament}
  - &crash [2.5, gateway.heartbeat, {ttl_seconds: 2.5}]
  - &back [60, gateway.heartbeat, {source: /other, ttl_seconds: 600}]
  - &reset {gateway: /scenario}
scenarios:
  # The only gateway expires at 5 s, and the hold begins at 10 s.
  - name: the clock stands still until 15 s after a gateway is back
    events: [*connect, *start, *crash, *back]
    decisions: [[108, fold]]
  - name: it does so under a policy without a grace period
    events: [*connect, [0, turn.started, *grid], *crash, *back]
    decisions: [[90, fold]]
  - name: a turn waits for at most 10 minutes
    events: [*connect, *start, *crash]
    decisions: [[643, fold]]
  - name: a turn is free although its gateway has been forgotten
    events: [*connect, *crash, [900, turn.started, {<<: *bet, time_bank_seconds: 10}]]
    time_bank_used: [[1548, 0]]
  - name: a player who never had a session does not wait
    events: [[0, turn.started, {<<: *bet, connected: false}], *crash]
    decisions: [[38, fold]]
  - name: nor does a player who was kicked
    events: [*connect, [-5, player.disconnected, {reason: kicked}], *start, [2.5, gateway.heartbeat, {source: /other, ttl_seconds: 2.5}]]
    decisions: [[38, fold]]

  # A server closes its sockets, and then its gateway.
  - name: a reset cuts off a player whom its gateway lost 10 s before
    events: [*connect, [0, turn.started, *grid], [4, player.disconnected], [14, gateway.reset, *reset]]
    decisions: [[35, fold]]
  - name: also if the socket stopped answering
    events: [*connect, [0, turn.started, *grid], [4, player.disconnected, {reason: ping-timeout}], [7, gateway.reset, *reset]]
    decisions: [[35, fold]]
  - name: a turn that starts after that reset gets the rest of the stop
    events: [*connect, [-8, player.disconnected], [-6, gateway.reset, *reset], [0, turn.started, *grid]]
    decisions: [[29, fold]]
  - name: an earlier disconnect is the player's own
    events: [*connect, [0, turn.started, *grid], [4, player.disconnected], [14.1, gateway.reset, *reset]]
    decisions: [[20, fold]]
  - name: so is one with a reason
    events: [*connect, [0, turn.started, *grid], [4, player.disconnected, {reason: background}], [7, gateway.reset, *reset]]
    decisions: [[20, fold]]
  - name: a player who has returned is not cut off
    events:
      - *connect
      - [0, turn.started, *grid]
      - [4, player.disconnected]
      - [5, player.connected, {source: /other, session_id: s2}]
      - [7, gateway.reset, *reset]
    decisions: [[20, fold]]
