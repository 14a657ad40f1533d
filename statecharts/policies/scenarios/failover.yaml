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
