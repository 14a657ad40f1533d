# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: ggpoker
scenarios:
  - name: player is folded 120 s after the disconnect
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 125], [125, auto_action]]
    decisions: [[125, fold, {rule: grace-expired}]]
  - name: grace period can start before the turn
    events:
      - [0, player.disconnected, {}]
      - [10, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
    states: [[10, acting, 30], [30, disconnection_grace, 120], [120, auto_action]]
  - name: the player needs no money of their own in the pot
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [150]}]
      - [5, player.disconnected, {}]
    decisions: [[125, fold, {rule: grace-expired}]]
  - name: player is folded even if a check is available
    events:
      - [0, turn.started, {to_call: 0, contributed: 100, pots: [200]}]
      - [5, player.disconnected, {}]
    decisions: [[125, fold, {rule: no-free-check}]]
  - name: unused budget carries over to the next disconnect
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [64, player.connected, {session_id: s2}]
      - [65, turn.acted, {action: call}]                # 60 seconds used
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [110, player.disconnected, {session_id: s2}]
    states:
      - [0, acting, 20]
      - [20, disconnection_grace, 125]
      - [64, returned, 125]
      - [65, idle]
      - [100, acting, 120]
      - [120, disconnection_grace, 170]
      - [170, auto_action]
    decisions: [[170, fold, {rule: grace-expired, turn_id: h2-1}]]
  - name: reconnect before the end of the turn uses no budget
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [15, player.connected, {session_id: s2}]
      - [16, turn.acted, {action: call}]
      - [100, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [110, player.disconnected, {session_id: s2}]
    decisions: [[230, fold, {rule: grace-expired, turn_id: h2-1}]]
  - name: player with no budget left is folded at the end of the turn
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [126, turn.acted, {action: fold, by: decision}]
      - [130, player.connected, {session_id: s2}]
      - [140, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [150, player.disconnected, {session_id: s2}]
    decisions:
      - [125, fold, {rule: grace-expired, turn_id: h1-1}]
      - [160, fold, {rule: grace-used-up, turn_id: h2-1}]
  - name: budget refills after 30 hands, not counting duplicates
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [126, turn.acted, {action: fold, by: decision}]
      - [127, hand.ended, {hand_id: h1, players: [p1, p2]}]
      - [127, hand.ended, {hand_id: h1, players: [p1, p2]}]
      - [130, player.connected, {session_id: s2}]
      - [201, hand.ended, {hand_id: a1, players: [p1, p2]}]
      - [202, hand.ended, {hand_id: a2, players: [p1, p2]}]
      - [203, hand.ended, {hand_id: a3, players: [p1, p2]}]
      - [204, hand.ended, {hand_id: a4, players: [p1, p2]}]
      - [205, hand.ended, {hand_id: a5, players: [p1, p2]}]
      - [206, hand.ended, {hand_id: a6, players: [p1, p2]}]
      - [207, hand.ended, {hand_id: a7, players: [p1, p2]}]
      - [208, hand.ended, {hand_id: a8, players: [p1, p2]}]
      - [209, hand.ended, {hand_id: a9, players: [p1, p2]}]
      - [210, hand.ended, {hand_id: b0, players: [p1, p2]}]
      - [211, hand.ended, {hand_id: b1, players: [p1, p2]}]
      - [212, hand.ended, {hand_id: b2, players: [p1, p2]}]
      - [213, hand.ended, {hand_id: b3, players: [p1, p2]}]
      - [214, hand.ended, {hand_id: b4, players: [p1, p2]}]
      - [215, hand.ended, {hand_id: b5, players: [p1, p2]}]
      - [216, hand.ended, {hand_id: b6, players: [p1, p2]}]
      - [217, hand.ended, {hand_id: b7, players: [p1, p2]}]
      - [218, hand.ended, {hand_id: b8, players: [p1, p2]}]
      - [219, hand.ended, {hand_id: b9, players: [p1, p2]}]
      - [220, hand.ended, {hand_id: c0, players: [p1, p2]}]
      - [221, hand.ended, {hand_id: c1, players: [p1, p2]}]
      - [222, hand.ended, {hand_id: c2, players: [p1, p2]}]
      - [223, hand.ended, {hand_id: c3, players: [p1, p2]}]
      - [224, hand.ended, {hand_id: c4, players: [p1, p2]}]
      - [225, hand.ended, {hand_id: c5, players: [p1, p2]}]
      - [226, hand.ended, {hand_id: c6, players: [p1, p2]}]
      - [227, hand.ended, {hand_id: c7, players: [p1, p2]}]
      - [228, hand.ended, {hand_id: c8, players: [p1, p2]}]   # p1's 29th hand
      - [229, hand.ended, {hand_id: c9, players: [p2]}]       # p1 was not dealt in
      - [230, turn.started, {hand_id: d0, to_call: 100, contributed: 50, pots: [450]}]
      - [235, player.disconnected, {session_id: s2}]
      - [251, turn.acted, {turn_id: d0-1, action: fold, by: decision}]
      - [252, hand.ended, {hand_id: d0, players: [p1, p2]}]   # p1's 30th hand
      - [253, player.connected, {session_id: s3}]
      - [260, turn.started, {hand_id: d1, to_call: 100, contributed: 50, pots: [450]}]
      - [265, player.disconnected, {session_id: s3}]
    decisions:
      - [125, fold, {rule: grace-expired, turn_id: h1-1}]
      - [250, fold, {rule: grace-used-up, turn_id: d0-1}]
      - [385, fold, {rule: grace-expired, turn_id: d1-1}]
  - name: changing seats does not refill the budget
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [126, turn.acted, {action: fold, by: decision}]
      - [130, seat.vacated, {}]
      - [140, player.connected, {seat: 2, player_id: p1, session_id: s2}]
      - [150, turn.started, {seat: 2, player_id: p1, hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [155, player.disconnected, {seat: 2, player_id: p1, session_id: s2}]
    decisions:
      - [125, fold, {rule: grace-expired, turn_id: h1-1, seat: 1}]
      - [170, fold, {rule: grace-used-up, turn_id: h2-1, seat: 2}]
  - name: with timer-only turned off, tournaments are not covered
    events: [[0, turn.started, {format: tournament, to_call: 100, contributed: 50, pots: [450], if_uncovered: null}]]
    decisions: []
    uncovered: [[0, h1-1]]
  - name: refill is capped at 120 s
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [64, player.connected, {session_id: s2}]
      - [65, turn.acted, {action: call}]                # 60 seconds used
      - [100, hand.ended, {hand_id: a0, players: [p1, p2]}]
      - [101, hand.ended, {hand_id: a1, players: [p1, p2]}]
      - [102, hand.ended, {hand_id: a2, players: [p1, p2]}]
      - [103, hand.ended, {hand_id: a3, players: [p1, p2]}]
      - [104, hand.ended, {hand_id: a4, players: [p1, p2]}]
      - [105, hand.ended, {hand_id: a5, players: [p1, p2]}]
      - [106, hand.ended, {hand_id: a6, players: [p1, p2]}]
      - [107, hand.ended, {hand_id: a7, players: [p1, p2]}]
      - [108, hand.ended, {hand_id: a8, players: [p1, p2]}]
      - [109, hand.ended, {hand_id: a9, players: [p1, p2]}]
      - [110, hand.ended, {hand_id: b0, players: [p1, p2]}]
      - [111, hand.ended, {hand_id: b1, players: [p1, p2]}]
      - [112, hand.ended, {hand_id: b2, players: [p1, p2]}]
      - [113, hand.ended, {hand_id: b3, players: [p1, p2]}]
      - [114, hand.ended, {hand_id: b4, players: [p1, p2]}]
      - [115, hand.ended, {hand_id: b5, players: [p1, p2]}]
      - [116, hand.ended, {hand_id: b6, players: [p1, p2]}]
      - [117, hand.ended, {hand_id: b7, players: [p1, p2]}]
      - [118, hand.ended, {hand_id: b8, players: [p1, p2]}]
      - [119, hand.ended, {hand_id: b9, players: [p1, p2]}]
      - [120, hand.ended, {hand_id: c0, players: [p1, p2]}]
      - [121, hand.ended, {hand_id: c1, players: [p1, p2]}]
      - [122, hand.ended, {hand_id: c2, players: [p1, p2]}]
      - [123, hand.ended, {hand_id: c3, players: [p1, p2]}]
      - [124, hand.ended, {hand_id: c4, players: [p1, p2]}]
      - [125, hand.ended, {hand_id: c5, players: [p1, p2]}]
      - [126, hand.ended, {hand_id: c6, players: [p1, p2]}]
      - [127, hand.ended, {hand_id: c7, players: [p1, p2]}]
      - [128, hand.ended, {hand_id: c8, players: [p1, p2]}]
      - [129, hand.ended, {hand_id: c9, players: [p1, p2]}]
      - [200, turn.started, {hand_id: h2, to_call: 100, contributed: 50, pots: [450]}]
      - [210, player.disconnected, {session_id: s2}]
    decisions: [[330, fold, {rule: grace-expired, turn_id: h2-1}]]
  - name: disconnected player gets no time bank
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[125, fold, {rule: grace-expired}]]
    time_bank_used: [[125, 0]]
  - name: late disconnect does not move a grace period counted from the disconnect
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [19, player.disconnected, {session_id: s1, arrives: 22}]
    decisions: [[139, fold, {rule: grace-expired}]]
  - name: without a disconnect report, a reconnect counts from the end of the turn
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [1, player.disconnected, {session_id: s1}]
      - [2, player.connected, {session_id: s2}]
      - [22, player.connected, {session_id: s3}]
    decisions: [[140, fold, {rule: turn-timeout}]]
  - name: a disconnect that spans two turns is charged once
    events:
      - [0, player.disconnected]
      - [50, turn.started]
      - [85, turn.started, {hand_id: h2, to_call: 100}]
    decisions: [[120, fold, {rule: grace-expired}]]
  - name: an extension that outlasts its turn does not lengthen the next
    events:
      - [0, turn.started, {connected: false}]
      - [30, turn.extended, {seconds: 30}]              # 30 seconds used
      - [50, turn.started, {hand_id: h2, connected: false}]
    decisions: [[140, fold]]
  - name: a pause between the disconnect and the turn is free
    events: [[0, player.disconnected], [10, table.paused], [40, table.resumed], [110, turn.started, {to_call: 100}]]
    decisions: [[150, fold, {rule: grace-expired}]]
