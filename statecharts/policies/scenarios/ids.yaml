# Turn starts that reuse an id or are out of order, and the duplicates that resemble them.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
policy: adda52
scenarios:
  - name: redeliveries are ignored while the turn is open, decided or closed
    events:
      - [0, turn.started, {to_call: 0, pots: [150]}]
      - [0, turn.started, {to_call: 0, pots: [150], arrives: 5}]
      - [6, turn.started, {to_call: 0, pots: [150]}]
      - [0, turn.started, {to_call: 0, pots: [150], arrives: 25}]
      - [26, turn.acted, {}]
      - [27, hand.ended, {}]
      - [0, turn.started, {to_call: 0, pots: [150], arrives: 28}]
    decisions: [[23, check]]
    refused: []
  - name: redeliveries from an engine whose clock is ahead are ignored
    events:
      - [500, turn.started, {to_call: 0, pots: [150], arrives: 0}]
      - [500, turn.started, {to_call: 0, pots: [150], arrives: 25}]
    decisions: [[23, check]]
    refused: []
  - name: the id of an open, decided or closed turn is refused
    events:
      - [0, turn.started, {to_call: 0, pots: [150]}]
      - [5, turn.started, {to_call: 0, pots: [150], hand_id: h2, turn_id: h1-1}]
      - [6, turn.started, {to_call: 0, pots: [150], seat: 2}]
      - [25, turn.started, {to_call: 0, pots: [150]}]
      - [26, turn.acted, {}]
      - [30, turn.started, {to_call: 0, pots: [150]}]
    decisions: [[23, check]]
    refused: [[5, turn-id-reused], [6, turn-id-reused], [25, turn-id-reused], [30, turn-id-reused]]
  - name: a reused turn id is refused even if the clock has stepped back
    events:
      - [10, turn.started, {to_call: 0, pots: [150]}]
      - [12, turn.acted, {}]
      - [5, turn.started, {to_call: 0, pots: [150], arrives: 15}]
    refused: [[15, turn-id-reused]]
  - name: a turn id that another seat has closed gets a decision
    events:
      - [0, turn.started, {to_call: 0, pots: [150]}]
      - [1, turn.acted, {}]
      - [2, turn.started, {to_call: 0, pots: [150], seat: 2}]
      - [0, turn.started, {to_call: 0, pots: [150], arrives: 3}]
    decisions: [[25, check, {seat: 2}]]
    refused: []
  - name: a start that its cancellation overtook is ignored, but a later one is refused
    events:
      - [3, turn.cancelled, {}]
      - [3, turn.started, {to_call: 0, pots: [150], arrives: 4}]
      - [9, turn.started, {to_call: 0, pots: [150]}]
    decisions: []
    refused: [[9, turn-id-reused]]
  - name: a start that the end of its hand overtook is ignored, but a later one is refused
    events:
      - [3, hand.ended, {}]
      - [3, turn.started, {to_call: 0, pots: [150], arrives: 4}]
      - [9, turn.started, {to_call: 0, pots: [150], turn_id: u2, source: /restarted}]
    decisions: []
    refused: [[9, hand-id-reused]]
  - name: turns dated before the latest turn or a departure are refused
    events:
      - [10, turn.started, {to_call: 0, pots: [150]}]
      - [5, turn.started, {to_call: 0, pots: [150], turn_id: u2, arrives: 12}]
      - [20, seat.vacated, {}]
      - [15, turn.started, {to_call: 0, pots: [150], turn_id: u3, arrives: 22}]
    decisions: []
    refused: [[12, out-of-order], [22, out-of-order]]
  - name: a repeated start of an uncovered turn is announced once
    events:
      - [0, turn.started, {format: tournament, if_uncovered: null}]
      - [0, turn.started, {format: tournament, if_uncovered: null, arrives: 1}]
    uncovered: [[0, h1-1]]
  - name: a start that is dated before an uncovered turn is out of order
    events: [[1, turn.started, {format: tournament, if_uncovered: null}], [0, turn.started, {turn_id: h1-0, arrives: 2}]]
    refused: [[2, out-of-order]]
  - name: a start that is dated before another engine's turn replaces it
    events: [[1, turn.started, {source: /other}], [0, turn.started, {turn_id: h1-2, arrives: 2}]]
    decisions: [[23, check, {turn_id: h1-2}]]
  - name: an engine can start a turn again after another engine has
    events:
      - [0, turn.started]
      - [1, turn.started, {turn_id: h1-2, source: /other}]
      - [2, turn.started, {turn_id: h1-3}]
    decisions: [[25, check, {turn_id: h1-3}]]
  - name: two turns of one engine may have the same date
    events: [[0, turn.started], [0, turn.started, {turn_id: h1-2}]]
    decisions: [[23, check, {turn_id: h1-2}]]
  - name: the same date is out of order once another engine has started a turn
    events:
      - [0, turn.started]
      - [1, turn.started, {turn_id: h1-2, source: /other}]
      - [0, turn.started, {turn_id: h1-3, arrives: 2}]
    refused: [[2, out-of-order]]
    decisions: [[24, check, {turn_id: h1-2}]]
  - name: a start is ignored after its own action, although an older action came in between
    events:
      - [10, turn.acted]
      - [2, turn.acted, {turn_id: h1-0, arrives: 11}]
      - [5, turn.started, {arrives: 12}]
    refused: []
    decisions: []
  - name: a delayed start of an ended hand is ignored, whenever another engine last ended one
    events:
      - [-10, hand.ended, {hand_id: h0, source: /other}]
      - [5, hand.ended]
      - [0, turn.started, {arrives: 6}]
    refused: []
    decisions: []
  - name: a cancelled turn's id cannot be reused, even with a date before the cancellation
    events: [[0, turn.started], [5, turn.cancelled], [3, turn.started, {arrives: 6}]]
    refused: [[6, turn-id-reused]]
