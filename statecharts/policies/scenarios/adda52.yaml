# Every clause of the adda52 policy. See ../adda52.md for the clauses and deploy/docs/policies.md for the format.
policy: adda52
scenarios:
  # I: the player acts or reconnects before the turn ends.
  - name: player acts in time
    events:
      - [0, turn.started, {turn_seconds: 20, to_call: 100, contributed: 50, pots: [150]}]
      - [12.5, turn.acted, {}]
    states: [[0, acting, 20], [12.5, idle]]
    decisions: []
  - name: player reconnects and acts before the turn ends
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [19, player.connected, {session_id: s2}]
      - [19.9, turn.acted, {}]
    states: [[0, acting, 20], [19.9, idle]]
    decisions: []
  # I.i: a check is available.
  - name: disconnected player who can check is checked at the end of the turn
    events:
      - [0, turn.started, {to_call: 0, contributed: 400, pots: [4000, 900]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, auto_action]]
    decisions: [[20, check, {rule: check-available}]]
  - name: check does not require money in the pot
    events:
      - [0, turn.started, {to_call: 0, contributed: 0, pots: [300]}]
      - [1, player.disconnected, {}]
    decisions: [[20, check, {rule: check-available}]]
  # I.ii.A: facing a bet with no money of their own in the pot.
  - name: disconnected player with no money of their own in the pot is folded at the end of the turn
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [100000]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, auto_action]]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  # I.ii.B: facing a bet with money in the pot.
  - name: pot under five big blinds gives a 3 s buffer and a 15 s grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [499], big_blind: 100}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, buffer, 23], [23, disconnection_grace, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: pot of exactly five big blinds gives a 25 s grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [500], big_blind: 100}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, buffer, 23], [23, disconnection_grace, 48], [48, auto_action]]
    decisions: [[48, fold, {rule: grace-expired}]]
  - name: side pots count towards the pot size
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [300, 200], big_blind: 100}]
      - [5, player.disconnected, {}]
    decisions: [[48, fold, {rule: grace-expired}]]
  - name: a posted small blind is money in the pot
    events:
      - [0, turn.started, {to_call: 50, contributed: 50, pots: [150], big_blind: 100, turn_seconds: 15}]
      - [0.5, player.disconnected, {}]
    states: [[0, acting, 15], [15, buffer, 18], [18, disconnection_grace, 33], [33, auto_action]]
    decisions: [[33, fold, {rule: grace-expired}]]
  - name: small blind gets a grace period when the big blind is posted short
    events:
      - [0, turn.started, {to_call: 50, contributed: 50, pots: [110], big_blind: 100}]
      - [0.5, player.disconnected, {}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: straddle does not change the big blind used to measure the pot
    events:
      - [0, turn.started, {to_call: 200, contributed: 50, pots: [450], big_blind: 100}]
      - [5, player.disconnected, {}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: uncalled overbet counts towards the pot size
    events:
      - [0, turn.started, {to_call: 400, contributed: 100, pots: [200, 400], big_blind: 100}]
      - [5, player.disconnected, {}]
    decisions: [[48, fold, {rule: grace-expired}]]
  - name: player who must call all-in gets no all-in protection
    events:
      - [0, turn.started, {to_call: 40, contributed: 60, pots: [260], big_blind: 100, stack: 40}]
      - [5, player.disconnected, {}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: decimal amounts are compared exactly
    events:
      - [0, turn.started, {to_call: "0.10", contributed: "0.05", pots: ["0.30", "0.20"], big_blind: "0.10"}]
      - [5, player.disconnected, {}]
    decisions: [[48, fold, {rule: grace-expired}]]
  - name: disconnect before the turn gives the same grace period
    events:
      - [0, player.disconnected, {}]
      - [30, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
    states: [[30, acting, 50], [50, buffer, 53], [53, disconnection_grace, 68], [68, auto_action]]
    decisions: [[68, fold, {rule: grace-expired}]]
  # Reconnects, and events exactly at a deadline.
  - name: player reconnects during the buffer and acts
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [21, player.connected, {session_id: s2}]
      - [25, turn.acted, {}]
    states: [[0, acting, 20], [20, buffer, 23], [21, returned, 38], [25, idle]]
    decisions: []
  - name: player reconnects during the grace period but does not act
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, buffer, 23], [23, disconnection_grace, 38], [30, returned, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: repeated disconnects do not extend the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [21, player.connected, {session_id: s2}]
      - [22, player.disconnected, {session_id: s2}]
      - [30, player.connected, {session_id: s3}]
      - [31, player.disconnected, {session_id: s3}]
    states: [[0, acting, 20], [20, buffer, 23], [21, returned, 38], [22, disconnection_grace, 38], [30, returned, 38], [31, disconnection_grace, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: an action that arrives exactly at the end of the turn is in time
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [20, turn.acted, {}]
    states: [[0, acting, 20], [20, idle]]
    decisions: []
  - name: reconnect exactly at the end of the turn gives no grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [20, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, buffer, 23], [23, auto_action]]
    decisions: [[23, fold, {rule: turn-timeout}]]
  - name: reconnect exactly at the end of the grace period counts as connected
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [38, player.connected, {session_id: s2}]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: action exactly at the end of the grace period is in time
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
      - [38, turn.acted, {}]
    states: [[0, acting, 20], [20, buffer, 23], [23, disconnection_grace, 38], [38, idle]]
    decisions: []
  # The buffer allows for disconnect reports that are in transit when the turn ends.
  - name: disconnect reported during the buffer gives a grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [19.8, player.disconnected, {arrives: 20.9}]
    states: [[0, acting, 20], [20, buffer, 23], [23, disconnection_grace, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: late disconnect report followed by a reconnect during the buffer
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [19.8, player.disconnected, {arrives: 20.9}]
      - [22, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, buffer, 23], [22, returned, 38], [38, auto_action]]
    decisions: [[38, fold, {rule: turn-timeout}]]
  - name: reconnect arrives before the earlier disconnect
    events:
      - [0, player.connected, {session_id: s1}]
      - [1, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [22, player.connected, {session_id: s2}]
      - [20.5, player.disconnected, {session_id: s1, arrives: 22.5}]
    states: [[1, acting, 21], [21, buffer, 24], [22, returned, 39], [39, auto_action]]
    decisions: [[39, fold, {rule: turn-timeout}]]
  - name: disconnect after the end of the turn gives no grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]
      - [21, player.disconnected, {}]
    states: [[0, acting, 20], [20, buffer, 23], [23, auto_action]]
    decisions: [[23, fold, {rule: turn-timeout}]]
  # A connected player times out.
  - name: connected player who can check is checked after the buffer
    events: [[0, turn.started, {to_call: 0, contributed: 50, pots: [150]}]]
    decisions: [[23, check, {rule: turn-timeout}]]
  - name: connected player with money in the pot is folded after the buffer
    events: [[0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]]
    states: [[0, acting, 20], [20, buffer, 23], [23, auto_action]]
    decisions: [[23, fold, {rule: turn-timeout}]]
  - name: connected player with no money of their own in the pot is folded after the buffer
    events: [[0, turn.started, {to_call: 100, contributed: 0, pots: [150]}]]
    decisions: [[23, fold, {rule: turn-timeout}]]
  - name: engine's connected flag applies when no session is known
    events: [[0, turn.started, {to_call: 0, contributed: 50, pots: [150], connected: false}]]
    decisions: [[20, check, {rule: check-available}]]
  # Time banks.
  - name: connected player's time bank use is reported
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], time_bank_seconds: 30}]
      - [27.5, turn.acted, {}]
    states: [[0, acting, 20], [20, time_bank, 50], [27.5, idle]]
    time_bank_used: [[27.5, 7.5]]
    decisions: []
  - name: time bank runs before the buffer and the grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, time_bank, 50], [50, buffer, 53], [53, disconnection_grace, 68], [68, auto_action]]
    decisions: [[68, fold, {rule: grace-expired}]]
  - name: disconnected player who can check is checked after the time bank
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [150], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[50, check, {rule: check-available}]]
  - name: disconnected player with no money of their own in the pot is folded after the time bank
    events:
      - [0, turn.started, {to_call: 100, contributed: 0, pots: [150], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
    decisions: [[50, fold, {rule: nothing-in-pot}]]
  - name: disconnect during the time bank gives a grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], time_bank_seconds: 30}]
      - [30, player.disconnected, {}]
    states: [[0, acting, 20], [20, time_bank, 50], [50, buffer, 53], [53, disconnection_grace, 68], [68, auto_action]]
    decisions: [[68, fold, {rule: grace-expired}]]
  - name: reconnect during the time bank gives no grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150], time_bank_seconds: 30}]
      - [5, player.disconnected, {}]
      - [30, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, time_bank, 50], [50, buffer, 53], [53, auto_action]]
    decisions: [[53, fold, {rule: turn-timeout}]]
  # D6a and D6b: Crazy Pineapple discards.
  - name: card chosen before the timer starts is discarded
    events:
      - [0, card.chosen, {card: Kd}]
      - [2, turn.started, {kind: discard, cards: [As, Kd, 7c], variant: crazy_pineapple}]
      - [5, player.disconnected, {}]
    states: [[2, discarding, 22], [22, auto_action]]
    decisions: [[22, discard, {rule: chosen-card, card: Kd}]]
  - name: rightmost card is discarded if none was chosen
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c], variant: crazy_pineapple}]
      - [5, player.disconnected, {}]
    decisions: [[20, discard, {rule: rightmost-card, card: 7c}]]
  - name: a connected player's latest card choice wins
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
      - [3, card.chosen, {card: As}]
      - [4, card.chosen, {card: Kd}]
    decisions: [[23, discard, {rule: chosen-card, card: Kd}]]
  - name: card choices are ordered by event time, not arrival time
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
      - [4, card.chosen, {card: Kd}]
      - [3, card.chosen, {card: As, arrives: 6}]
    decisions: [[23, discard, {rule: chosen-card, card: Kd}]]
  - name: withdrawn card choice is ignored
    events:
      - [0, turn.started, {kind: discard, cards: [As, Kd, 7c], chosen: As}]
      - [4, card.chosen, {card: null}]
    decisions: [[23, discard, {rule: rightmost-card, card: 7c}]]
  - name: all-in player still discards, and cards may be opaque labels
    events:
      - [0, turn.started, {kind: discard, cards: ["#1", "#2", "#3"], stack: 0}]
      - [5, player.disconnected, {}]
    decisions: [[20, discard, {rule: rightmost-card, card: "#3"}]]
  - name: a choice made in another hand does not count
    events:
      - [0, card.chosen, {hand_id: h0, card: Kd}]
      - [2, turn.started, {kind: discard, cards: [As, Kd, 7c]}]
    decisions: [[25, discard, {rule: rightmost-card, card: 7c}]]
  - name: seats discard concurrently and independently
    events:
      - [0, turn.started, {seat: 1, turn_id: d1, kind: discard, cards: [As, Kd, 7c]}]
      - [0, turn.started, {seat: 2, turn_id: d2, kind: discard, cards: [2s, 3d, 4c]}]
      - [0, turn.started, {seat: 3, turn_id: d3, kind: discard, cards: [5s, 6d, 7h]}]
      - [6, turn.acted, {seat: 2, turn_id: d2}]
      - [7, card.chosen, {seat: 3, card: 5s}]
    decisions:
      - [23, discard, {seat: 1, turn_id: d1, rule: rightmost-card, card: 7c}]
      - [23, discard, {seat: 3, turn_id: d3, rule: chosen-card, card: 5s}]
  # Turns that the policy does not cover.
  - name: a tournament turn runs under timer-only, without a grace period
    events:
      - [0, turn.started, {format: tournament, to_call: 100, contributed: 50, pots: [150]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: no-grace}]]
  - name: with timer-only turned off, a tournament turn is not covered
    events:
      - [0, turn.started, {format: tournament, to_call: 100, contributed: 50, pots: [150], if_uncovered: null}]
      - [5, player.disconnected, {}]
    states: []
    decisions: []
    uncovered: [[0, h1-1]]
  - name: with timer-only turned off, bring-ins and draws are not covered
    events:
      - [0, turn.started, {kind: bring_in, if_uncovered: null}]
      - [5, turn.started, {seat: 2, kind: draw, if_uncovered: null}]
    states: []
    decisions: []
    uncovered: [[0, h1-1], [5, h1-1]]
  # T5: the published side pot examples, at and just below five big blinds.
  - name: main pot 900 and side pot 400 are exactly five big blinds
    events:
      - [0, turn.started, {to_call: 100, contributed: 300, pots: [900, 400], big_blind: 260}]
      - [5, player.disconnected, {}]
    decisions: [[48, fold, {rule: grace-expired}]]
  - name: main pot 900 and side pot 400 are less than five big blinds
    events:
      - [0, turn.started, {to_call: 100, contributed: 300, pots: [900, 400], big_blind: 261}]
      - [5, player.disconnected, {}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: main pot 1200 and side pots 600 and 800 are exactly five big blinds
    events:
      - [0, turn.started, {to_call: 100, contributed: 300, pots: [1200, 600, 800], big_blind: 520}]
      - [5, player.disconnected, {}]
    decisions: [[48, fold, {rule: grace-expired}]]
  - name: main pot 1200 and side pots 600 and 800 are less than five big blinds
    events:
      - [0, turn.started, {to_call: 100, contributed: 300, pots: [1200, 600, 800], big_blind: 521}]
      - [5, player.disconnected, {}]
    decisions: [[38, fold, {rule: grace-expired}]]
  - name: forced bets are money in the pot, even if the engine reports that none was voluntary
    events: [[0, turn.started, {to_call: 100, contributed: 50, pots: [450], contributed_voluntarily: 0, connected: false}]]
    decisions: [[38, fold, {rule: grace-expired}]]
