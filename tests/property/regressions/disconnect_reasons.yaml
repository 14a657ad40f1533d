# A disconnect is reported twice with different reasons. The first counts.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: partypoker-classic
scenarios:
  - name: app moves to the background and then misses its pings
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {reason: ping-timeout}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: second report has no reason
    events:
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: second report is for an unknown session
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {session_id: s9, reason: ping-timeout}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: earlier report arrives last
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [12, player.disconnected, {reason: ping-timeout}]
      - [5, player.disconnected, {reason: background, arrives: 13}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: second reason applies if the player reconnected in between
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {reason: ping-timeout}]
      - [8, player.connected, {arrives: 13}]
    decisions: [[21, protect, {rule: all-in-protected}]]
  - name: later gateway reset does not replace the reason
    events:
      - [0, player.connected, {source: /gateway}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background, source: /gateway}]
      - [12, gateway.reset, {gateway: /gateway}]
    decisions: [[24, fold, {rule: no-grace}]]
  - name: disconnect dated before a gateway reset arrives after it
    events:
      - [0, player.connected, {source: /gateway}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [12, gateway.reset, {gateway: /gateway}]
      - [5, player.disconnected, {reason: background, source: /gateway, arrives: 13}]
    decisions: [[39, protect]]  # The reset found the session live, and nothing takes that back.
