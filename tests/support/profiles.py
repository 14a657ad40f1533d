"""How many examples the randomized tests try.

The examples are the same in every run, so a build cannot fail by chance. `SEATWARDEN_TEST_LONG=1`
tries more of them. `make explore` sets `SEATWARDEN_EXAMPLES`, which makes Hypothesis try that many
new examples instead. It saves those that fail in `.hypothesis`, and tries them first next time.
"""

import os

from hypothesis import HealthCheck, settings

LONG = os.environ.get("SEATWARDEN_TEST_LONG") == "1"


def configure_hypothesis() -> None:
    """Load the profile that the environment selects."""
    examples = int(os.environ.get("SEATWARDEN_EXAMPLES", "0"))
    settings.register_profile(
        "seatwarden",
        parent=settings.get_profile("default"),  # With CI=true, another one would save nothing.
        max_examples=examples or (100 if LONG else 50),
        derandomize=not examples,
        deadline=None,
        print_blob=True,
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.load_profile("seatwarden")
