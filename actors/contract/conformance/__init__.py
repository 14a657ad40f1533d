"""Whether a backend keeps the contract, told by what it publishes (`seatwarden conform`).

`rules` says what can be broken, `checker` finds it, in messages with their arrivals and without a
broker; `watching` and `playing` bring the messages.
"""
