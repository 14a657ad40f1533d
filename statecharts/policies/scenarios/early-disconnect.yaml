# A gateway dates a disconnect at the last pong, which can be one second before the socket closed.
policy:
  name: no-grace-if-away
  grace: [{seconds: 15}]
  disconnected_before_turn: no_grace
x-bet: &bet {to_call: 100, contributed: 50, pots: [450]}
scenarios:
  - name: the socket closes 0.1 s after the prompt
    events:
      - [0, player.connected, {}]
      - [100, turn.started, *bet]
      - [99.3, player.disconnected, {arrives: 100.1}]
    decisions: [[138, fold, {rule: grace-expired}]]
  - name: the link goes silent just after the prompt
    events:
      - [0, player.connected, {}]
      - [100, turn.started, *bet]
      - [99.1, player.disconnected, {arrives: 101.6, reason: ping-timeout}]
    decisions: [[138, fold, {rule: grace-expired}]]
  - name: the player had missed a ping before the turn
    events:
      - [0, player.connected, {}]
      - [100, turn.started, *bet]
      - [98, player.disconnected, {arrives: 100.5, reason: ping-timeout}]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: the engine says that the player is away
    events:
      - [100, turn.started, {<<: *bet, connected: false}]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: the last pong was exactly one second before the turn
    events:
      - [0, player.connected, {}]
      - [99, player.disconnected, {}]
      - [100, turn.started, *bet]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: the second also passes during a pause
    events:
      - [0, player.connected, {}]
      - [40, table.paused]
      - [50, player.disconnected, {}]
      - [99.9, table.resumed]
      - [100, turn.started, *bet]
    decisions: [[120, fold, {rule: away-before-turn}]]
  - name: a player who left before the turn is still checked
    events: [[-10, player.disconnected], [0, turn.started, {<<: *bet, to_call: 0}]]
    decisions: [[20, check, {rule: check-available}]]
  - name: a player with no money of their own in the pot is folded for that reason, even if they left before the turn
    events: [[-10, player.disconnected], [0, turn.started, {<<: *bet, contributed: 0}]]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  - name: a report in the buffer that dates the disconnect before the turn takes nothing away
    events:
      - [-30, player.connected]
      - [-30, player.connected, {session_id: s2}]
      - [-10, player.disconnected]
      - [0, turn.started, *bet]
      - [5, player.disconnected, {session_id: s2}]
      - [-20, player.disconnected, {session_id: s2, arrives: 21}]
    decisions: [[38, fold, {rule: grace-expired}]]
