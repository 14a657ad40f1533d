"""The demo: recorded poker hands replayed with simulated disconnects."""
