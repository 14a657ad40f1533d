# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: partypoker-classic
scenarios:
  - name: disconnected player with money in the pot gets all-in protection
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: ping-timeout}]
    states: [[0, acting, 20], [20, auto_action]]
    decisions: [[20, protect, {rule: all-in-protected}]]
  - name: player with no protection left is folded
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [21, turn.acted, {action: protect, by: decision}]
      - [30, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
    decisions:
      - [20, protect, {rule: all-in-protected}]
      - [50, fold, {rule: no-grace, turn_id: h2-1}]
  - name: reset restores protection, but its duplicate does not
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [21, turn.acted, {action: protect, by: decision}]
      - [25, protection.reset, {}]
      - [30, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [51, turn.acted, {turn_id: h2-1, action: protect, by: decision}]
      - [25, protection.reset, {arrives: 55}]
      - [60, turn.started, {hand_id: h3, to_call: 100, contributed: 50, pots: [450]}]
    decisions:
      - [20, protect, {rule: all-in-protected, turn_id: h1-1}]
      - [50, protect, {rule: all-in-protected, turn_id: h2-1}]
      - [80, fold, {rule: no-grace, turn_id: h3-1}]
  - name: engine's protection_left overrides the service's count
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], protection_left: 0}]
      - [5, player.disconnected, {}]
      - [21, turn.acted, {action: fold, by: decision}]
      - [30, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450], protection_left: 3}]
      - [51, turn.acted, {turn_id: h2-1, action: protect, by: decision}]
      - [60, turn.started, {hand_id: h3, to_call: 100, contributed: 50, pots: [450], protection_left: 2}]
    decisions:
      - [20, fold, {rule: no-grace, turn_id: h1-1}]
      - [50, protect, {rule: all-in-protected, turn_id: h2-1}]
      - [80, protect, {rule: all-in-protected, turn_id: h3-1}]
  - name: player with no money of their own in the pot is folded
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [150]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: no-grace}]]
  - name: player who can check is checked
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
    decisions: [[20, check, {rule: check-available}]]
  - name: connected player who times out is not protected
    events: [[0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]]
    decisions: [[23, fold, {rule: turn-timeout}]]
  - name: disconnect reasons background and kicked are not protected
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [10, turn.started, {seat: 2, turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
      - [15, player.disconnected, {seat: 2, reason: kicked}]
    decisions:
      - [20, fold, {rule: no-grace, seat: 1}]
      - [30, fold, {rule: no-grace, seat: 2}]
  - name: protection is counted per player
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [6, turn.started, {seat: 2, turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
      - [7, player.disconnected, {seat: 2}]
    decisions:
      - [20, protect, {rule: all-in-protected, seat: 1}]
      - [26, protect, {rule: all-in-protected, seat: 2}]
  - name: closed connection is protected, since a crash also closes it
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: closed}]
    decisions: [[20, protect, {rule: all-in-protected}]]
  - name: unknown disconnect reason is protected
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: battery}]
    decisions: [[20, protect, {rule: all-in-protected}]]
  - name: first reported disconnect reason applies
    events:
      - [-1, player.connected, {}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {reason: background}]
      - [12, player.disconnected, {reason: ping-timeout}]
    decisions: [[20, fold, {rule: no-grace}]]
  - name: disconnect reported only by the engine is protected
    events: [[0, turn.started, {to_call: 100, contributed: 50, pots: [450], connected: false}]]
    decisions: [[20, protect, {rule: all-in-protected}]]
  - name: disconnected player gets no time bank
    events:
      - [0, turn.started, {to_call: 0, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[20, check, {rule: check-available}]]
    time_bank_used: [[20, 0]]
  - name: disconnect reported after the turn ends is protected
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [19, player.disconnected, {session_id: s1, arrives: 21}]
    decisions: [[23, protect]]
  - name: reconnect during the wait does not cost the protection
    events:
      - [0, player.connected, {session_id: s1}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [22, player.connected, {session_id: s2}]
    decisions: [[23, protect]]
  - name: excluded reason also applies to a late disconnect
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [19, player.disconnected, {session_id: s1, arrives: 21, reason: kicked}]
    decisions: [[23, fold, {rule: no-grace}]]
  - name: no wait without protection left
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], protection_left: 0}]
    decisions: [[20, fold, {rule: turn-timeout}]]
