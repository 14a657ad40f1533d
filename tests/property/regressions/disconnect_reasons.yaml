# A disconnect is reported twice with different reasons. The first counts.
policy: partypoker-classic
scenarios:
  - name: an app in the background, which pings no more after that
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {reason: ping-timeout}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: the second word gives no reason
    events:
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: the second word is of a session that nobody has heard of
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {session_id: s9, reason: ping-timeout}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: the word of the real loss comes first, and that of the background before it comes late
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [12, player.disconnected, {reason: ping-timeout}]
      - [5, player.disconnected, {reason: background, arrives: 13}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: he was back between the two, so the second loss is the loss
    events:
      - [0, player.connected, {}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {reason: ping-timeout}]
      - [8, player.connected, {arrives: 13}]
    decisions: [[21, all_in, {rule: all-in-protected}]]
  - name: a reset of the gateway after that is no other loss
    events:
      - [0, player.connected, {source: /gateway}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background, source: /gateway}]
      - [12, gateway.reset, {gateway: /gateway}]
    decisions: [[21, fold, {rule: no-grace}]]
  - name: the loss was before the reset, and is told after it
    events:
      - [0, player.connected, {source: /gateway}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [12, gateway.reset, {gateway: /gateway}]
      - [5, player.disconnected, {reason: background, source: /gateway, arrives: 13}]
    decisions: [[21, fold, {rule: no-grace}]]
