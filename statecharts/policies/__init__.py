"""The policy model and the bundled policies."""
