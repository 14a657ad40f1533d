"""The web console for operators. Requires the `http` extra."""
