# BetOnline, ring games: 30 seconds for who has chips in the pot, then a check or a fold.
name: betonline
source: https://help.betonline.ag/knowledge-base/disconnection-policy/
assumed: [covers_discards, time_bank_while_disconnected]

covers_formats: [cash]           # "in a ring game"
covers_discards: []              # the page knows no game with a discard

grace: [{seconds: 30}]           # "30 additional seconds"
grace_starts_at: turn_end      # additional to the turn's
grace_eligibility: any_chip            # "while having chips invested in the pot"
buffer_seconds: 0                # the 30 seconds begin at once
min_seconds_after_return: 0      # back within them, he has the rest
max_seconds_after_return: null
free_check: after_grace          # not back in the 30 seconds: checked, or folded to a bet
time_bank_while_disconnected: if_grace_eligible  # the page says nothing: as adda52 has it
