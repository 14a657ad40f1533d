"""Use the Hypothesis profile of the property tests."""

import tests.property.conftest  # noqa: F401
