"""Check a backend's traffic against the message contract (`seatwarden conform`)."""
