# Keys that no bundled policy uses: what a player must have put in of his own will, the main pot
# alone, a time bank that needs money in the pot, and bounds for who comes back.
policy:
  name: voluntary
  grace: [{pot_at_most_big_blinds: 5, seconds: 10}, {seconds: 40}]
  grace_eligibility: voluntary_chip
  grace_pot_basis: main
  buffer_seconds: 0
  time_bank_while_disconnected: with_money_in_pot
  min_seconds_after_return: 5
  max_seconds_after_return: 15
scenarios:
  - name: his blind alone gives him no extra time
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, contributed_voluntarily: 0, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  - name: a bet of his does
    events:
      - [0, turn.started, {to_call: 100, contributed: 90, contributed_voluntarily: 40, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 30], [30, auto_action]]
    decisions: [[30, fold, {rule: grace-expired}]]
  - name: an engine that does not tell what was forced - any chip will do
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[30, fold, {rule: grace-expired}]]
  - name: only the main pot counts
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [500, 9000]}]
      - [5, player.disconnected, {}]
    decisions: [[30, fold, {rule: grace-expired}]]
  - name: a main pot that is larger
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [501]}]
      - [5, player.disconnected, {}]
    decisions: [[60, fold, {rule: grace-expired}]]
  - name: his time bank runs with money of his in the pot, also where a check is free
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450], time_bank_seconds: 10}]
      - [5, player.disconnected, {}]
    decisions: [[30, check, {rule: check-available}]]
  - name: and not without
    events:
      - [0, turn.started, {to_call: 100, pots: [450], time_bank_seconds: 10}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  - name: back early in a long grace, he has the most that is given
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [900]}]
      - [5, player.disconnected, {}]
      - [22, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, disconnection_grace, 60], [22, returned, 37], [37, auto_action]]
    decisions: [[37, fold, {rule: turn-timeout}]]
  - name: back at its end, he has the least that is given
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [900]}]
      - [5, player.disconnected, {}]
      - [59, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, disconnection_grace, 60], [59, returned, 64], [64, auto_action]]
    decisions: [[64, fold, {rule: turn-timeout}]]
