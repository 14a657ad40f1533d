# 9stacks, cash games: the table waits 75 seconds, then the player is folded.
# He then leaves the table, and somebody else can have his seat.
name: ninestacks
source: https://www.9stacks.com/safe/disconnection
assumed: [covers_discards]

covers_formats: [cash]           # tournaments: see ninestacks-tournament
covers_discards: []              # the page knows no game with a discard

grace: [{seconds: 75}]           # whatever the pot
grace_starts_at: turn_end      # after the turn time and the time bank
grace_eligibility: nothing             # the page asks for no money in the pot
buffer_seconds: 0                # the 75 seconds begin at once
min_seconds_after_return: 0      # "you can simply continue from where you left off"
max_seconds_after_return: null
time_bank_while_disconnected: always     # "used up first", and only then the 75 seconds start
free_check: never                # "folded from the ongoing hand": it speaks of no check
advice: [{advise: vacate, after_decisions: 1}]  # "removed from the table"
