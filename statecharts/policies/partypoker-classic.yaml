# PartyPoker's former rules: a disconnected player with their own money in the pot is treated as
# all-in, a limited number of times.
# `seatwarden policy keys` describes every key.
name: partypoker-classic
source: https://www.partypoker.es/how_to_play/using-our-poker-table/game_fairness_and_security/disconnection_and_cancellation_policy.html

# Published rules
free_check: at_turn_end
all_in_protection:
  uses: 1  # assumed: the source gives no number
  # Assumed: the source requires a "genuine disconnection" without defining it.
  # A closed connection qualifies because a crash also closes the connection.
  not_for_reasons: [background, kicked]

# Assumptions
covers_formats: [cash]
covers_discards: []
grace: []
time_bank_while_disconnected: never

assumed: [covers_formats, covers_discards, grace, time_bank_while_disconnected,
  all_in_protection.uses, all_in_protection.not_for_reasons]
