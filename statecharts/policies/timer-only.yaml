# A turn timer, a time bank and a buffer, with no grace period, for the turns that another policy
# leaves out. These are not any room's rules, so every key is listed under `assumed`.
# `seatwarden policy keys` describes every key.
name: timer-only

covers_formats: [cash, tournament]
covers_bring_ins: true
covers_draws: true
covers_discards: [Pineapple, Pineapple Hi/Lo, Crazy Pineapple, Crazy Pineapple Hi/Lo,
  Lazy Pineapple, Lazy Pineapple Hi/Lo]
discard_choice: latest
grace: []
buffer_seconds: 3
time_bank_while_disconnected: always

assumed: [covers_formats, covers_bring_ins, covers_draws, covers_discards, discard_choice, grace,
  buffer_seconds, time_bank_while_disconnected]
