# Limits that apply across turns.
policy:
  name: found
  grace: [{seconds: 30}]
  buffer_seconds: 0
  budget: {seconds: 40, per: hand}
  away_status: check_else_fold
scenarios:
  # "A pause is charged neither to the time bank nor to a budget", although it is not over.
  - name: a turn is closed while the table is paused and his grace stands still
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
      - [25, table.paused, {}]
      - [45, turn.acted, {by: engine}]                   # 5 used
      - [46, table.resumed, {}]
      - [50, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[100, fold, {turn_id: h1-2, rule: grace-expired}]]
  # "New for each hand id": the seat may be taken again in the same hand.
  - name: who leaves the seat and takes it again in the same hand has what was left of its budget
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [51, turn.acted, {by: decision}]                 # 30 used
      - [51, seat.vacated, {}]
      - [52, player.disconnected, {session_id: s2}]
      - [53, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[50, fold, {turn_id: h1-1}], [83, fold, {turn_id: h1-2}]]
  # An action clears the status "as a back at its ref": the word that is older may come later.
  - name: he has said that he is away before he acted, and that comes late
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450]}]
      - [6, turn.acted, {}]
      - [5, player.away, {arrives: 7}]
      - [10, turn.started, {turn_id: h1-2, to_call: 0, contributed: 50, pots: [450]}]
    states: [[0, acting, 20], [6, idle], [10, acting, 30], [30, auto_action]]
  # "`table.closed` forgets all accounts", also what the turn that it ends has used.
  - name: the table closes while his grace runs
    events:
      - [0, player.disconnected, {}]
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [45, table.closed, {}]                           # 25 used
      - [46, player.disconnected, {session_id: s2}]
      - [50, turn.started, {turn_id: h1-2, to_call: 100, contributed: 50, pots: [450]}]
    decisions: [[100, fold, {turn_id: h1-2}]]
