"""Commands, settings and process wiring."""
