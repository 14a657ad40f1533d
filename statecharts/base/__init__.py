"""Value types: states, money, time and digests."""
