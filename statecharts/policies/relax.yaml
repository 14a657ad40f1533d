# Relax Gaming: 20 seconds after the turn time, then a check if possible, otherwise a fold.
# At the hand's end he is set to sit out.
name: relax
source: https://cf-mt-cdn1.relaxg.com/chew/rules/com/en_GB/texas_holdem/
assumed: [covers_formats, covers_discards, time_bank_while_disconnected]

covers_formats: [cash, tournament]  # ours: the page makes no difference
covers_discards: []              # the page is that of Texas hold'em

grace: [{seconds: 20}]           # "20 seconds extra time for player to reconnect"
grace_starts_at: turn_end      # "until the normal time allowed for decisions is over"
grace_eligibility: nothing             # the page asks for no money in the pot
buffer_seconds: 0                # the 20 seconds begin when the turn time is over
min_seconds_after_return: 0      # back within them, he has the rest
max_seconds_after_return: null
free_check: after_grace          # only then the automatic decision, a check included
time_bank_while_disconnected: never      # ours: the page says nothing of one
advice: [{advise: sit_out, after_decisions: 1, when: hand_end}]  # "at the end of the hand"
