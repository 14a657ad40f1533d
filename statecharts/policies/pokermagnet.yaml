# PokerMagnet, ring games: twice the turn time to come back, and then ten seconds to act.
# After two hands without him his seat is given away.
# The ten seconds, and the two "rounds of play", stand in the second page, its FAQ.
name: pokermagnet
source: https://pokermagnet.com/disconnection-policy/ and
  https://www.pokermagnet.com/sp_faq/what-happens-if-i-get-disconnected-in-the-middle-of-hand-during-a-cash-game/
assumed: [covers_discards, time_bank_while_disconnected]

covers_formats: [cash]           # "Ring Game"
covers_discards: []              # the page knows no game with a discard

grace: [{turn_time_factor: 2}]   # 60, 40 or 20 seconds for turns of 30, 20 or 10
grace_starts_at: turn_end      # "extra" time, after the turn's
grace_eligibility: nothing             # the page asks for no money in the pot
buffer_seconds: 0                # they begin at once
free_check: after_grace          # not back in that time: "check if allowed, else cards are folded"
min_seconds_after_return: 10     # back in time: "an extra 10 seconds ... to make the move",
max_seconds_after_return: 10     #   however much of the grace was left
time_bank_while_disconnected: if_grace_eligible  # the page says nothing: as adda52 has it
advice: [{advise: vacate, after_hands: 2}]  # "within 2 rounds of play"
