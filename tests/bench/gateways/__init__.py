"""Gateways that only ping their sockets, one for each client."""
