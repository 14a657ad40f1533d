# Only a choice from before the discard timer counts for a disconnected player (clauses D6a and D6b).
policy: adda52
x-values:
  - &spare [-60, gateway.heartbeat, {source: /spare, ttl_seconds: 600}]  # Another gateway is serving, so there is no hold.
  - &cards {kind: discard, cards: [As, Kd, 7c], turn_seconds: 10}
  - &online [0, player.connected]
  - &early [6, card.chosen, {card: As}]
  - &start [10, turn.started, *cards]
  - &late [12, card.chosen, {card: Kd}]
  - &drop [15, player.disconnected]
  - &ace [[20, discard, {rule: chosen-card, card: As}]]
  - &rightmost [[20, discard, {rule: rightmost-card, card: 7c}]]
  - &king [[23, discard, {rule: chosen-card, card: Kd}]]
  - &pause [5, table.paused]
  - &resume [30, table.resumed]
  - &gone [35, player.disconnected]
  - &kept [[40, discard, {rule: chosen-card, card: Kd}]]
scenarios:
  - name: a choice during the timer does not count
    events: [*online, *start, *late, *drop]
    decisions: *rightmost
  - name: a change during the timer does not count
    events: [*online, *early, *start, *late, *drop]
    decisions: *ace
  - name: a withdrawal during the timer does not count
    events: [*online, *early, *start, [12, card.chosen, {card: null}], *drop]
    decisions: *ace
  - name: the start's own card counts
    events: [*online, [10, turn.started, {<<: *cards, chosen: As}], *late, *drop]
    decisions: *ace

  # Who counts as disconnected
  - name: a player who has left the table is disconnected
    events: [*online, *start, *late, [15, player.disconnected, {reason: left}]]
    decisions: *rightmost
  - name: a disconnect during the timer may be reported in the buffer
    events: [*online, *start, *late, [19, player.disconnected, {arrives: 21}]]
    decisions: [[23, discard, {card: 7c}]]
  - name: a player who is back in time keeps the latest choice
    events: [*online, *early, *start, *late, *drop, [17, player.connected, {session_id: s2}]]
    decisions: *king
  - name: a player who disconnects after the timer keeps the latest choice
    events: [*online, *start, *late, [21, player.disconnected]]
    decisions: *king
  - name: a player who is cut off keeps the latest choice
    events: [*online, *start, *late, [15, gateway.reset, {gateway: /scenario}]]
    decisions: [[38, discard, {card: Kd}]]
  - name: a player whose gateway is silent keeps the latest choice
    events: [*spare, *online, *start, [11, gateway.heartbeat, {ttl_seconds: 4}], *late]
    decisions: [[38, discard, {card: Kd}]]

  # What counts as before the timer
  - name: an earlier choice may arrive after the start, and after a later choice
    events: [*online, *start, *late, [9.6, card.chosen, {card: As, arrives: 13}], *drop]
    decisions: *ace
  - name: an earlier withdrawal may arrive after the start
    events: [*online, *early, *start, [9.6, card.chosen, {card: null, arrives: 10.6}], *drop]
    decisions: *rightmost
  - name: an earlier choice counts although the engine's clock is ahead
    events:
      - *online
      - [15, turn.started, {<<: *cards, arrives: 10}]
      - [14.6, card.chosen, {card: As, arrives: 10.6}]
      - [17, card.chosen, {card: Kd, arrives: 12}]
      - *drop
    decisions: *ace
  - name: an engine's clock that is ahead does not make a gateway's choice early
    events: [*online, [15, turn.started, {<<: *cards, arrives: 10}], [12, card.chosen, {card: Kd, source: /gw}], *drop]
    decisions: *rightmost
  - name: the engine's later choice does not count by overtaking the start
    events: [*online, *early, [10.2, card.chosen, {card: Kd}], [10, turn.started, {<<: *cards, arrives: 10.5}], *drop]
    decisions: *ace
  - name: a gateway's choice that arrives before the start counts, as the engine's clock may be behind
    events: [*online, [10.2, card.chosen, {card: As, source: /gw}], [10, turn.started, {<<: *cards, arrives: 10.5}], *drop]
    decisions: *ace
  - name: a choice that its own source has replaced does not beat another source's
    events:
      - *online
      - [5, card.chosen, {card: 7c, source: /gw}]
      - *early
      - *start
      - [4, card.chosen, {card: Kd, source: /gw, arrives: 11}]
      - *drop
    decisions: *ace
  - name: a duplicate does not restore an earlier choice
    events:
      - *online
      - [5, card.chosen, {card: Kd, source: /gw}]
      - *early
      - *start
      - [5, card.chosen, {card: Kd, source: /gw, arrives: 11}]
      - *drop
    decisions: *ace
  - name: a choice from before a restart counts
    events: [*online, [2, turn.started, {<<: *cards, turn_id: first}], *early, *start, *late, *drop]
    decisions: *ace

  # At a paused table, the timer starts with the resume
  - name: a choice counts if the table has been paused since the start
    events: [*online, *pause, *early, *start, *late, *resume, [30.1, card.chosen, {card: As}], *gone]
    decisions: *kept
  - name: a withdrawal in that pause counts
    events: [*online, *pause, *early, *start, [12, card.chosen, {card: null}], *resume, *gone]
    decisions: [[40, discard, {card: 7c}]]
  - name: a pause after the timer has begun changes nothing
    events: [*online, *start, [11, table.paused], *late, *resume, *gone]
    decisions: [[39, discard, {card: 7c}]]
  - name: a choice in a second pause does not count
    events: [*online, *pause, *start, *late, [14, table.resumed], [15, table.paused], [16, card.chosen, {card: As}], *resume, *gone]
    decisions: [[39, discard, {card: Kd}]]
  - name: choices in the pause may arrive after the resume, and out of order
    events:
      - *online
      - *pause
      - *start
      - *resume
      - [30.2, card.chosen, {card: 7c}]
      - [29.8, card.chosen, {card: Kd, arrives: 30.5}]
      - [29.6, card.chosen, {card: As, arrives: 30.7}]
      - *gone
    decisions: *kept
  - name: a choice in the pause may overtake the start
    events: [*online, *pause, [10.2, card.chosen, {card: Kd}], [10, turn.started, {<<: *cards, chosen: As, arrives: 10.5}], *resume, *gone]
    decisions: *kept
  - name: a choice may overtake the pause
    events: [*online, *early, *start, [10.5, card.chosen, {card: Kd, source: /gw}], [9.9, table.paused, {arrives: 11}], *resume, *gone]
    decisions: *kept
  - name: a replaced choice in the pause does not beat another source's
    events:
      - *online
      - *pause
      - *start
      - [11, card.chosen, {card: 7c, source: /gw}]
      - *late
      - *resume
      - [10.5, card.chosen, {card: As, source: /gw, arrives: 31}]
      - *gone
    decisions: *kept
  - name: only the choice in the pause counts although the engine's clock is ahead
    events:
      - *online
      - [10, table.paused, {arrives: 5}]
      - [15, turn.started, {<<: *cards, arrives: 10}]
      - [35, table.resumed, {arrives: 30}]
      - [34.8, card.chosen, {card: Kd, arrives: 30.2}]
      - [35.5, card.chosen, {card: As, arrives: 30.5}]
      - *gone
    decisions: *kept
  - name: a choice in the pause counts although the gateway's clock is ahead
    events: [*online, *pause, *start, [60, card.chosen, {card: Kd, source: /gw, arrives: 12}], *resume, *gone]
    decisions: *kept
