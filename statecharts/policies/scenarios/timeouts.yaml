# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: {name: house, grace: [], advice: [{advise: sit_out, after_decisions: 1, timeouts: all}]}
scenarios:
  - name: a connected player who times out is sat out
    events:
      - [-5, player.connected]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[20, fold]]
    advice: [[20, sit_out]]
  - name: a disconnected player who times out is sat out too
    events:
      - [0, turn.started]
      - [5, player.disconnected]
    advice: [[20, sit_out]]
  - name: a player whom the operator cut off is not sat out
    events:
      - [-5, player.connected]
      - [0, turn.started]
      - [5, player.disconnected, {reason: server-restart}]
      - [6, player.connected, {session_id: s2}]
    decisions: [[35, check]]
    advice: []
