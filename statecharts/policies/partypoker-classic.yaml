# PartyPoker as it was: no extra time, but all-in protection. Who loses his connection while he is
# in a pot plays on for the part of it that he has paid for, if he has protection left.
# How often is not told; it is finite, and the room gives it back (protection.reset).
name: partypoker-classic
source: https://www.partypoker.es/how_to_play/using-our-poker-table/game_fairness_and_security/disconnection_and_cancellation_policy.html
assumed: [covers_formats, covers_discards, all_in_protection.uses,
  all_in_protection.not_for_reasons, time_bank_while_disconnected]

covers_formats: [cash]           # ours: the page makes no difference
covers_discards: []              # the page knows no game with a discard

grace: []                        # none: the hand goes on at once
all_in_protection:
  uses: 1                        # ours: the page gives no number; the engine may tell its own
  # "designed to assess if a player has a genuine disconnection": which losses are genuine is ours.
  # One that was closed is: a crash closes connections too. So is one for no reason that we know.
  not_for_reasons: [background, kicked]
free_check: at_turn_end          # not protected: a check if it is free, else a fold
time_bank_while_disconnected: never      # the page says nothing of one
