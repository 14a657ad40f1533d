"""Engines whose turns all expire, one for each client."""
