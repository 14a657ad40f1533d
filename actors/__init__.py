"""The seatwarden service: broker access, shards, workers, operator tools and the command line."""
