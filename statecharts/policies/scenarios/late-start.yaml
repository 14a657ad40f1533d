# A turn's timer starts at most 2 s before its start arrives. Moving it impairs the turn, unless the player
# was connected throughout. A start that arrives at 10 s is decided at 31 s, or at 46 s with a grace period.
policy: adda52
x-values:
  - &bet {to_call: 100, contributed: 50, pots: [450]}
  - &late {<<: *bet, arrives: 10}
  - &start [0, turn.started, *late]
  - &impaired [[46, fold]]
  - &unimpaired [[31, fold]]
scenarios:
  - name: a start that is 2 s late is charged as usual
    events: [[0, turn.started, {<<: *bet, time_bank_seconds: 10, connected: false, arrives: 2}]]
    time_bank_used: [[48, 10]]
  - name: a start that is 3 s late makes a disconnected player's turn free
    events: [[0, turn.started, {<<: *bet, time_bank_seconds: 10, connected: false, arrives: 3}]]
    time_bank_used: [[49, 0]]
  - name: a disconnect without a connect impairs a late turn
    events: [[-5, player.disconnected], [0, turn.started, {<<: *late, time_bank_seconds: 10}]]
    time_bank_used: [[56, 0]]
  - name: a second session while the start was on its way impairs the turn
    events: [[-10, player.connected], [5, player.connected, {session_id: s2}], *start]
    decisions: *impaired
  - name: a second session with the date of the start does not
    events: [[-10, player.connected], [0, player.connected, {session_id: s2}], *start]
    decisions: *unimpaired
  - name: a session that reopened while the start was on its way impairs the turn
    events: [[-5, player.disconnected], [5, player.connected], *start]
    decisions: *impaired
  - name: a first session is a return if the engine reported the player as disconnected
    events: [[5, player.connected], [0, turn.started, {<<: *late, connected: false}]]
    decisions: *impaired
  - name: a first session is no return if the engine reported the player as connected
    events: [[5, player.connected], [0, turn.started, {<<: *late, connected: true}]]
    decisions: *unimpaired
  - name: a player who was cut off gets no stop if they are back when the timer starts
    events:
      - [-10, player.connected]
      - [-1, player.disconnected, {reason: server-restart}]
      - [7, player.connected, {session_id: s2}]
      - *start
    decisions: *impaired
  - name: another player's session does not make a first session a return
    events: [[-10, player.connected, {player_id: p2}], [5, player.connected], *start]
    decisions: *unimpaired
