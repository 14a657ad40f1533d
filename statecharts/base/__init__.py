"""Value types: money, time, cards and digests."""
