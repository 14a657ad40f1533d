# PokerMagnet cash games: twice the turn time to reconnect, then 10 seconds to act. The room also
# sits the player out before freeing the seat, which this policy does not reproduce.
# `seatwarden policy keys` describes every key.
name: pokermagnet
source: https://pokermagnet.com/disconnection-policy/ and
  https://www.pokermagnet.com/sp_faq/what-happens-if-i-get-disconnected-in-the-middle-of-hand-during-a-cash-game/

# Published rules
covers_formats: [cash]
grace: [{turn_time_factor: 2}]  # 60, 40 or 20 seconds for turns of 30, 20 or 10 seconds
grace_starts_at: turn_end
free_check: after_grace  # "check if allowed, else cards are folded"
min_seconds_after_return: 10  # "an extra 10 seconds"

# Assumptions
covers_discards: []
grace_eligibility: nothing
buffer_seconds: 0
time_bank_while_disconnected: if_grace_eligible
max_seconds_after_return: 10  # the 10 seconds replace the rest of the grace period
advice: [{advise: vacate, after_hands: 2}]  # "2 rounds of play", taken to include the current hand

assumed: [covers_discards, grace_eligibility, buffer_seconds, time_bank_while_disconnected,
  max_seconds_after_return, advice]
