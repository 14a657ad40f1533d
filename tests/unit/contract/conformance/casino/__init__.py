"""A whole backend that keeps the contract, lived through by chance in virtual time.

`world` has the clock, the wire and the service; `players` come and go, by `sockets` of `gateways`;
`tables` play hands for `engines`.  Who gets one thing wrong overrides one method.
"""
