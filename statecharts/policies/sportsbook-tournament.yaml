# Sportsbook.ag, tournaments: no extra time, "you will be folded if you lose your connection".
# Who is back before his turn time is over plays on; his blinds go on until then.
name: sportsbook-tournament
source: https://www.sportsbook.ag/kb/disconnection-policy
assumed: [covers_discards, time_bank_while_disconnected]

covers_formats: [tournament]     # ring games: see sportsbook
covers_discards: []              # the page knows no game with a discard

grace: []                        # no extra time
free_check: never                # folded, also where a check is free
time_bank_while_disconnected: never      # the page says nothing; folded at once leaves no room for it
advice: []                       # he stays, and his blinds go on
