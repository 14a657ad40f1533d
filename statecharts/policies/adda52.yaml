# Adda52 cash games, the default policy. adda52.md explains the clauses and assumptions cited here.
# `seatwarden policy keys` describes every key.
name: adda52
source: https://adda52.com/poker/disconnection-policy

# Published rules
covers_formats: [cash]       # opening note
covers_discards:             # D6a, D6b
  - Crazy Pineapple
  - Crazy Pineapple Hi/Lo    # assumption 6
discard_choice: before_timer # D6a, D6b
buffer_seconds: 3            # T7
grace:                       # I.ii.B
  - {pot_below_big_blinds: 5, seconds: 15}
  - {seconds: 25}
grace_starts_at: turn_end    # I
grace_eligibility: any_chip  # I.ii.A
grace_pot_basis: total       # NOTE
free_check: at_turn_end      # I.i
all_in_protection: null      # D7

# Assumptions
buffer_for: everyone                   # assumption 1
min_seconds_after_return: 0            # assumption 2
max_seconds_after_return: null         # assumption 2
time_bank_while_disconnected: always   # assumption 3
disconnected_before_turn: same         # assumption 8

assumed: [buffer_for, min_seconds_after_return, max_seconds_after_return,
  time_bank_while_disconnected, disconnected_before_turn]
