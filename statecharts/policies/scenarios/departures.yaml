# Which turns and sessions a `seat.vacated` or a `table.closed` ends, when it is delayed or repeated.
# A disconnected player is folded at 38 s. One without a known session counts as connected, and is folded at 23 s.
policy: adda52
x-values:
  - &bet {to_call: 100, contributed: 50, pots: [450]}
  - &start [0, turn.started, *bet]
  - &kept [[38, fold, {rule: grace-expired}]]
  - &forgotten [[23, fold, {rule: turn-timeout}]]
scenarios:
  - name: a closing with the date of the turn's start cancels the turn
    events: [*start, [0, table.closed]]
    decisions: []
  - name: another engine's closing cancels the turn, whatever its date
    events: [*start, [-1, table.closed, {source: /other, arrives: 1}]]
    decisions: []
  - name: another engine's departure cancels the turn, even if this engine dated one later
    events: [[-1, seat.vacated], *start, [-2, seat.vacated, {source: /other, arrives: 1}]]
    decisions: []
  - name: a repeated departure does not cancel the turn that another engine has started since
    events:
      - [-5, seat.vacated, {source: /other}]
      - *start
      - [-5, seat.vacated, {source: /other, arrives: 1}]
    decisions: [[23, fold]]
  - name: a delayed closing spares a later turn, but ends the pause
    events: [[-10, table.paused], *start, [-5, table.closed, {arrives: 10}]]
    decisions: [[33, fold]]
  - name: a repeated closing does not end a later pause
    events:
      - [-5, table.closed]
      - *start
      - [5, table.paused]
      - [-5, table.closed, {arrives: 10}]
      - [15, table.resumed]
    decisions: [[33, fold]]

  - name: a departure keeps the sessions of other players
    events: [[-10, player.disconnected], [-5, seat.vacated, {player_id: p2}], *start]
    decisions: *kept
  - name: a departure ends a session whose last event has the same date
    events: [[-5, player.disconnected], [-5, seat.vacated], *start]
    decisions: *forgotten
  - name: a departure ends another source's session whose last event has the same date
    events: [[-5, player.disconnected, {source: /gw}], [-5, seat.vacated], *start]
    decisions: *forgotten
  - name: a departure keeps another source's session that has a later event
    events: [[-5, player.disconnected, {source: /gw}], [-6, seat.vacated, {arrives: -4}], *start]
    decisions: *kept
  - name: a departure keeps a session whose disconnect was reported again since
    events:
      - [-20, player.disconnected, {source: /gw}]
      - [-5, player.disconnected, {source: /gw}]
      - [-10, seat.vacated, {arrives: -4}]
      - *start
    decisions: *kept
  - name: a departure keeps a session that a later reset has ended
    events:
      - [-60, player.connected, {source: /gw}]
      - [-30, gateway.reset, {source: /gw, gateway: /gw}]
      - [-40, seat.vacated, {arrives: -20}]
      - *start
    decisions: *kept
  - name: a departure keeps a session with a later connect, although its disconnect is dated earlier
    events:
      - [-5, player.connected]
      - [-20, player.disconnected, {arrives: -4}]
      - [-10, seat.vacated, {arrives: -3}]
      - *start
    decisions: *kept
  - name: a departure keeps a session with a later disconnect, which has overtaken its connect
    events:
      - [-5, player.disconnected]
      - [-20, player.connected, {arrives: -4}]
      - [-10, seat.vacated, {arrives: -3}]
      - *start
    decisions: *kept
  - name: a departure that a turn has overtaken ends its own source's earlier session
    events: [[-10, player.disconnected], *start, [-5, seat.vacated, {arrives: 5}]]
    decisions: *forgotten
  - name: a departure that a turn has overtaken keeps another source's session
    events: [[-10, player.disconnected, {source: /gw}], *start, [-5, seat.vacated, {arrives: 5}]]
    decisions: *kept

  - name: a start that is dated before another engine's departure is accepted
    events: [[1, seat.vacated, {source: /other}], [0, turn.started, {arrives: 2}]]
    decisions: [[23, check]]
  - name: a start that is dated before another player's departure is accepted
    events: [[1, seat.vacated, {player_id: p2}], [0, turn.started, {arrives: 2}]]
    decisions: [[23, check]]
  - name: a start with the date of the player's departure is accepted
    events: [[0, seat.vacated], [0, turn.started]]
    decisions: [[23, check]]
