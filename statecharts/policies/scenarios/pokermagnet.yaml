# PokerMagnet cash games.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: pokermagnet
scenarios:
  - name: 30 s turn gives a 60 s grace period
    events:
      - [0, turn.started, {turn_seconds: 30, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 30], [30, disconnection_grace, 90], [90, auto_action]]
    decisions: [[90, fold, {rule: grace-expired}]]
  - name: 20 s turn gives a 40 s grace period
    events:
      - [0, turn.started, {turn_seconds: 20, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[60, fold, {rule: grace-expired}]]
  - name: 10 s turn gives a 20 s grace period
    events:
      - [0, turn.started, {turn_seconds: 10, to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[30, fold, {rule: grace-expired}]]
  - name: grace period does not require money in the pot
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [150]}]
      - [5, player.disconnected, {}]
    decisions: [[60, fold, {rule: grace-expired}]]
  - name: player who can check is checked after the grace period
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[60, check, {rule: check-after-grace}]]
  - name: early reconnect leaves 10 s to act
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [25, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, disconnection_grace, 60], [25, returned, 35], [35, auto_action]]
    decisions: [[35, fold, {rule: turn-timeout}]]
  - name: late reconnect gives 10 s to act
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [58, player.connected, {session_id: s2}]
      - [67, turn.acted, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 60], [58, returned, 68], [67, idle]]
    decisions: []
  - name: second reconnect gives no extra time
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [58, player.connected, {session_id: s2}]
      - [60, player.disconnected, {session_id: s2}]
      - [65, player.connected, {session_id: s3}]
    decisions: [[68, fold, {rule: turn-timeout}]]
  - name: with timer-only turned off, a tournament is not covered
    events: [[0, turn.started, {to_call: 100, format: tournament, if_uncovered: null}]]
    uncovered: [[0, h1-1]]
    decisions: []
  - name: advice to vacate the seat counts hands, not turns
    events:
      - [0, player.disconnected, {}]
      - [10, turn.started, {turn_seconds: 10, to_call: 0, contributed: 50, pots: [450]}]
      - [41, turn.acted, {by: decision}]
      - [50, turn.started, {turn_id: h1-2, turn_seconds: 10, to_call: 100, contributed: 50, pots: [450]}]
      - [81, turn.acted, {turn_id: h1-2, by: decision}]
      - [90, turn.started, {hand_id: h2, turn_seconds: 10, to_call: 100, contributed: 50, pots: [450]}]
    advice: [[120, vacate, {when: at_once}]]
  - name: time bank runs before the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, time_bank, 50], [50, disconnection_grace, 90], [90, auto_action]]
    time_bank_used: [[90, 30]]
  - name: timeout after a reconnect does not count towards vacating the seat
    events:
      - [0, player.disconnected, {}]
      - [10, turn.started, {turn_seconds: 10, to_call: 100, contributed: 50, pots: [450]}]
      - [41, turn.acted, {by: decision}]
      - [50, turn.started, {hand_id: h2, turn_seconds: 10, to_call: 100, contributed: 50, pots: [450]}]
      - [65, player.connected, {session_id: s2}]
      - [76, turn.acted, {turn_id: h2-1, by: decision}]
      - [80, player.disconnected, {session_id: s2}]
      - [90, turn.started, {hand_id: h3, turn_seconds: 10, to_call: 100, contributed: 50, pots: [450]}]
    decisions:
      - [40, fold, {turn_id: h1-1, rule: grace-expired}]
      - [75, fold, {turn_id: h2-1, rule: turn-timeout}]
      - [120, fold, {turn_id: h3-1, rule: grace-expired}]
    advice: [[120, vacate, {when: at_once}]]
  - name: minimum time after a reconnect is given once per turn
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [1, player.disconnected, {session_id: s1}]
      - [19.5, player.connected, {session_id: s2}]
      - [25, player.disconnected, {session_id: s2}]
      - [28, player.connected, {session_id: s3}]
    decisions: [[29.5, fold, {rule: turn-timeout}]]
  - name: disconnect after a reconnect within the turn gives the full grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [1, player.disconnected, {session_id: s1}]
      - [15, player.connected, {session_id: s2}]
      - [19, player.disconnected, {session_id: s2, arrives: 21}]
    decisions: [[60, fold, {rule: grace-expired}]]
  - name: late disconnect of a short session does not shorten the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [1, player.disconnected, {session_id: s1}]
      - [19.8, player.connected, {session_id: s2, arrives: 20.3}]
      - [19.9, player.disconnected, {session_id: s2, arrives: 22}]
    decisions: [[60, fold, {rule: grace-expired}]]
  - name: a new session counts as the reconnect if the previous one predates the end of the turn
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [1, player.disconnected, {session_id: s1}]
      - [19.8, player.connected, {session_id: s2, arrives: 21}]
      - [28, player.connected, {session_id: s3}]
    states: [[0, acting, 20], [20, disconnection_grace, 60], [21, returned, 31], [28, returned, 38], [38, auto_action]]
  - name: a first session gives the minimum time if the engine had reported the player as disconnected
    events: [[0, turn.started, {connected: false}], [18, player.connected]]
    decisions: [[28, check]]
  - name: a first session is otherwise no reconnect
    events: [[0, turn.started], [18, player.connected]]
    decisions: [[23, check]]
  - name: a minimum time that ends with the buffer adds nothing
    events: [[0, turn.started, {connected: false}], [13, player.connected]]
    states: [[0, acting], [20, buffer], [23, auto_action]]
  - name: a reconnect within the turn does not lift the limit on the one in the grace period
    events:
      - [0, turn.started, {connected: false}]
      - [15, player.connected]
      - [17, player.disconnected]
      - [30, player.connected, {session_id: s2}]
    decisions: [[40, check]]
  - name: the time after a reconnect starts when both of two extensions have run
    events:
      - [0, turn.started, {connected: false}]
      - [25, turn.extended, {seconds: 10}]
      - [26, turn.extended, {seconds: 10}]
      - [27, player.connected]
    decisions: [[55, check]]
  - name: a restart takes nothing from the time after a reconnect
    events:
      - [0, turn.started, {connected: false}]
      - [58, player.connected]
      - [59, player.disconnected, {reason: server-restart}]
    decisions: [[83, check]]
