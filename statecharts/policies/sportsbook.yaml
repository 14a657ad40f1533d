# Sportsbook.ag, ring games: 30 seconds, 60 if the pot is large, then a fold.
# Afterwards he sits out, for ten minutes at the most.
name: sportsbook
source: https://www.sportsbook.ag/kb/disconnection-policy
assumed: [covers_discards, grace_eligibility, time_bank_while_disconnected]

covers_formats: [cash]           # tournaments: see sportsbook-tournament
covers_discards: []              # the page knows no game with a discard

grace:
  - {pot_at_most_big_blinds: 100, seconds: 30}  # a pot of exactly 100 is not "more than 100 times"
  - {seconds: 60}
grace_starts_at: turn_end      # extra time, after the turn's
grace_eligibility: any_chip            # "while involved in a pot": that any chip makes him so is ours
buffer_seconds: 0                # the seconds begin at once
min_seconds_after_return: 0      # back within them, he has the rest
max_seconds_after_return: null
free_check: never                # it speaks of no check
time_bank_while_disconnected: if_grace_eligible  # the page says nothing: as adda52 has it
advice: [{advise: sit_out, after_decisions: 1, at_most_seconds: 600}]  # ten minutes
