"""The functions that transitions run. Each updates the step and may append outputs.

An effect runs after the machine has set the new state; `transition.source` is the previous one.
"""
