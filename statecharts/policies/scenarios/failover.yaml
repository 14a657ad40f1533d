# Engine restarts and takeovers.
policy: adda52
scenarios:
  - name: a takeover and a query leave the deadline unchanged
    events:
      - [0, turn.started, {turn_seconds: 20, to_call: 0}]
      - [1, player.disconnected, {}]
      - [5, table.claimed, {}]
      - [6, table.query, {}]
    decisions: [[20, check]]

  - name: a pause dated at the engine's crash restores the time since then
    events:
      - [0, turn.started, {turn_seconds: 20, to_call: 0}]
      - [1, player.disconnected, {}]
      - [5, table.paused, {arrives: 15}]
      - [60, table.resumed, {}]
    decisions: [[75, check]]
  - name: after a new claim, a repeated backdated pause stops the table again
    events:
      - [0, turn.started, {connected: false}]
      - [10, table.paused, {arrives: 15}]
      - [15, table.resumed]
      - [24, table.claimed]
      - [10, table.paused, {arrives: 24}]
      - [60, table.resumed]
    decisions: [[70, check]]
  - name: an engine whose clock is ahead can still backdate a pause
    events:
      - [100, turn.started, {connected: false, arrives: 0}]
      - [110, table.paused, {arrives: 18}]
      - [118, table.resumed, {arrives: 18}]
    decisions: [[28, check]]
