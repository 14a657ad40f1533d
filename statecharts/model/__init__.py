"""The state of seats, turns and tables, and the rules that guards and actions share."""
