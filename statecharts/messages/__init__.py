"""Input events, output messages and their validation."""
