# Less common settings: a voluntary contribution for the grace period, tiers by main pot,
# a time bank that requires money in the pot, and time limits after a reconnect.
# Rows start with a time in seconds. See deploy/docs/policies.md for the format.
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
  - name: posted blind does not qualify for a grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, contributed_voluntarily: 0, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  - name: voluntary bet qualifies for a grace period
    events:
      - [0, turn.started, {to_call: 100, contributed: 90, contributed_voluntarily: 40, pots: [450]}]
      - [5, player.disconnected, {}]
    states: [[0, acting, 20], [20, disconnection_grace, 30], [30, auto_action]]
    decisions: [[30, fold, {rule: grace-expired}]]
  - name: any contribution qualifies if the engine omits contributed_voluntarily
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]
      - [5, player.disconnected, {}]
    decisions: [[30, fold, {rule: grace-expired}]]
  - name: only the main pot counts
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [500, 9000]}]
      - [5, player.disconnected, {}]
    decisions: [[30, fold, {rule: grace-expired}]]
  - name: larger main pot selects the next tier
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [501]}]
      - [5, player.disconnected, {}]
    decisions: [[60, fold, {rule: grace-expired}]]
  - name: time bank runs with money in the pot even if a check is available
    events:
      - [0, turn.started, {to_call: 0, contributed: 50, pots: [450], time_bank_seconds: 10}]
      - [5, player.disconnected, {}]
    decisions: [[30, check, {rule: check-available}]]
  - name: time bank does not run without money in the pot
    events:
      - [0, turn.started, {to_call: 100, pots: [450], time_bank_seconds: 10}]
      - [5, player.disconnected, {}]
    decisions: [[20, fold, {rule: nothing-in-pot}]]
  - name: early reconnect is limited to the maximum time
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [900]}]
      - [5, player.disconnected, {}]
      - [22, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, disconnection_grace, 60], [22, returned, 37], [37, auto_action]]
    decisions: [[37, fold, {rule: turn-timeout}]]
  - name: late reconnect gets the minimum time
    events:
      - [0, turn.started, {to_call: 100, contributed: 50, pots: [900]}]
      - [5, player.disconnected, {}]
      - [59, player.connected, {session_id: s2}]
    states: [[0, acting, 20], [20, disconnection_grace, 60], [59, returned, 64], [64, auto_action]]
    decisions: [[64, fold, {rule: turn-timeout}]]
