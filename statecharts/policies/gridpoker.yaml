# GridPoker tournaments: no grace period. The player checks or folds, then sits out. The room folds
# "immediately"; this policy waits for the turn timer. Cash games are not covered because the room
# does not publish their grace periods.
# `seatwarden policy keys` describes every key.
name: gridpoker
source: http://www.gridpoker.eu/disconnections.asp

# Published rules
covers_formats: [tournament]
grace: []  # "no additional reconnection time allowance"
free_check: at_turn_end
all_in_protection: null  # "no disconnection protection offered"
advice: [{advise: sit_out, after_decisions: 1}]

# Assumptions
covers_discards: []
time_bank_while_disconnected: never

assumed: [covers_discards, time_bank_while_disconnected]
