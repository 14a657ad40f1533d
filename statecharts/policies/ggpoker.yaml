# GGPoker, cash games: 120 seconds for all disconnections, counted from each loss.
# They are earned again by playing: all of them in 30 hands; never more than 120.
name: ggpoker
source: https://help.ggpoker.com/article/907
assumed: [covers_discards, budget.per, time_bank_while_disconnected]

covers_formats: [cash]
covers_discards: []              # the page knows no game with a discard

grace: [{seconds: 120}]
grace_starts_at: disconnect          # from the moment of the loss, not from the end of the turn
grace_eligibility: nothing             # the page asks for no money in the pot
buffer_seconds: 0                # the seconds run already
min_seconds_after_return: 0      # back within them, he has what is left
max_seconds_after_return: null
budget:
  seconds: 120                   # for all losses together; what is left stays for the next
  per: table                     # ours: the page does not tell whether each table has its own
  refill_every_hands: 30         # "earned again per 30 hands"
  refill_seconds: null           # all of them
free_check: never                # when they are over: a fold
time_bank_while_disconnected: never      # the page says nothing of one
