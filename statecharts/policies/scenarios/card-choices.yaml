# Which of several card choices applies to a discard (assumption 7).
policy: adda52
x-values:
  - &cards {kind: discard, cards: [As, Kd, 7c]}
  - &discard [0, turn.started, *cards]
  - &king [[23, discard, {rule: chosen-card, card: Kd}]]
  - &rightmost [[23, discard, {rule: rightmost-card, card: 7c}]]
scenarios:
  - name: of one source's choices before the discard, the latest date wins
    events: [[-2, card.chosen, {card: Kd}], [-5, card.chosen, {card: As, arrives: -1}], *discard]
    decisions: *king
  - name: between sources, the latest arrival wins
    events:
      - *discard
      - [5, card.chosen, {card: As, source: /other}]
      - [3, card.chosen, {card: Kd, arrives: 6}]
    decisions: *king
  - name: a choice in the start counts, although the player had made and withdrawn it before
    events:
      - [-5, card.chosen, {card: Kd}]
      - [-2, card.chosen, {card: null}]
      - [0, turn.started, {<<: *cards, chosen: Kd}]
    decisions: *king
  - name: a choice during a betting turn is kept for the hand's discard
    events:
      - [-10, turn.started, {turn_id: betting}]
      - [-5, card.chosen, {card: Kd}]
      - [-1, turn.acted, {turn_id: betting}]
      - *discard
    refused: []
    decisions: *king
  - name: a choice for another turn does not apply
    events: [*discard, [5, card.chosen, {card: Kd, turn_id: h1-2}]]
    decisions: *rightmost
  - name: a choice with the date of a departure belongs to the player who left
    events: [[-5, card.chosen, {card: Kd}], [-5, seat.vacated, {player_id: p2}], *discard]
    decisions: *rightmost
  - name: an older departure does not bring back the choice of a player who left
    events:
      - [-10, card.chosen, {card: Kd}]
      - [-5, seat.vacated, {player_id: p2}]
      - [-20, seat.vacated, {player_id: p3, arrives: -1}]
      - *discard
    decisions: *rightmost
  - name: a start that names a card which the player does not hold is refused
    events: [[0, turn.started, {<<: *cards, chosen: 2c}]]
    refused: [[0, unknown-card]]
    decisions: []
  - name: a choice after the decision is ignored, whatever its card
    events: [*discard, [30, card.chosen, {card: 2c}]]
    refused: []
    decisions: *rightmost
  - name: a choice that names the open discard applies
    events: [*discard, [5, card.chosen, {card: Kd, turn_id: h1-1}]]
    decisions: *king
  - name: a choice that names the discard applies before its start too
    events: [[-5, card.chosen, {card: Kd, turn_id: h1-1}], *discard]
    decisions: *king
  - name: a choice that is withdrawn before the discard does not apply
    events: [[-5, card.chosen, {card: Kd}], [-2, card.chosen, {card: null}], *discard]
    decisions: *rightmost
  - name: cancelling one turn does not release a choice for another
    events: [[-5, card.chosen, {card: Kd, turn_id: h1-2}], [-2, turn.cancelled, {turn_id: h1-0}], *discard]
    decisions: *rightmost
