# The rules of adda52 with shorter durations, to keep the tests fast.
name: chaos
buffer_seconds: 1
grace:
  - {pot_below_big_blinds: 5, seconds: 1.5}
  - {pot_below_big_blinds: 50, seconds: 2.5}
  - {seconds: 10}
