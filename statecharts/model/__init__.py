"""Seat and poker table state, and the types that make up the transition table."""
