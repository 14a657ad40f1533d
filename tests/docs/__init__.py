"""Generators of the reference pages. `make schemas` runs them."""
