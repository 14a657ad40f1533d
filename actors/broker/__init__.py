"""Broker access: the transport interface, its two implementations, topology, TLS and clocks."""
