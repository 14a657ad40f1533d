# 9stacks, tournaments: no extra time; the system checks where it can and folds to a bet.
# The player is never taken from the table, and plays on as soon as he is back.
name: ninestacks-tournament
source: https://www.9stacks.com/safe/disconnection
assumed: [covers_discards]

covers_formats: [tournament]     # cash games: see ninestacks
covers_discards: []              # the page knows no game with a discard

grace: []                        # no extra time
time_bank_while_disconnected: always     # "used up first", before the system acts for him
min_seconds_after_return: 0      # "you continue playing for yourself from that moment on"
free_check: at_turn_end          # "check wherever possible"
advice: []                       # "not removed from the table"; blinds and antes go on
