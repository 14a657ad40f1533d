"""Logs, metrics and the address that serves them."""
