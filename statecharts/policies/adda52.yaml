# The policy of adda52.com/poker/disconnection-policy, ring games, without all-in protection.
# The paragraphs in brackets are those of its text; "reading" is ours, where it leaves something open.
name: adda52
source: https://adda52.com/poker/disconnection-policy
assumed: [buffer_for, time_bank_while_disconnected, min_seconds_after_return, max_seconds_after_return,
  disconnected_before_turn, on_connected_timeout]

covers_formats: [cash]               # the first note: ring/cash games only
covers_discards:                     # item 6
  - Crazy Pineapple
  - Crazy Pineapple Hi/Lo

buffer_seconds: 3                    # T7
buffer_for: everyone                 # reading 1
grace:                               # I.ii.B, on main pot + side pots (NOTE)
  - {pot_below_big_blinds: 5, seconds: 15}
  - {seconds: 25}
grace_starts_at: turn_end          # I: after the turn time
grace_eligibility: any_chip                # I.ii.A: who has no money in the pot is folded at the turn end
grace_pot_basis: total               # NOTE
free_check: at_turn_end              # I.i
all_in_protection: null              # item 7: not enabled

time_bank_while_disconnected: if_grace_eligible  # reading 3
min_seconds_after_return: 0            # reading 2
max_seconds_after_return: null         # reading 2
disconnected_before_turn: same                 # reading 8
on_connected_timeout: check_else_fold  # ours: the text speaks only of the disconnected
