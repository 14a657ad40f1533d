"""Enable detailed assertion messages in the shared harness."""

import pytest

pytest.register_assert_rewrite("tests.property.harness")
