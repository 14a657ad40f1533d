# GridPoker, tournaments: no extra time; a fold to a bet, else he stays in the hand.
# He sits out (and is blinded out) until he is back.
# Its cash games give a time by the size of the pot that the page does not tell.
name: gridpoker
source: http://www.gridpoker.eu/disconnections.asp
assumed: [covers_discards, time_bank_while_disconnected]

covers_formats: [tournament]
covers_discards: []              # the page knows no game with a discard

grace: []                        # "no additional reconnection time allowance"
free_check: at_turn_end          # "not automatically folded if they are not facing action"
all_in_protection: null          # "no disconnection protection offered"
time_bank_while_disconnected: never      # the page says nothing of one
advice: [{advise: sit_out, after_decisions: 1}]  # until he reconnects
