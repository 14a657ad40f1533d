"""The conditions that guards test. See `statecharts.model.transitions.Condition`."""
