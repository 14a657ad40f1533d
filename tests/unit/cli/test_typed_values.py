"""Settings and YAML as people type them: accepted, or refused with the cause."""

import pytest

from actors.cli.console import ConsoleSettings
from actors.cli.settings import load_settings
from tests.support.cli import invoke
from tests.support.console.client import TOKEN


def test_named_choices_in_any_case() -> None:
    settings = load_settings(log_level="INFO", log_format="Json")
    assert (settings.log_level, settings.log_format) == ("info", "json")
    assert invoke("diagram", "--format", "TABLE").exit_code == 0


@pytest.mark.parametrize(
    ("configured", "is_allowed"), [("https://Host:443", True), ("https://host:80", False)]
)
def test_origin_with_a_default_port(configured: str, is_allowed: bool) -> None:
    access = ConsoleSettings(console_origin=configured).create_access(TOKEN)
    assert access.allows_host("host") is is_allowed
    assert access.allows_origin("https://host", "host") is is_allowed
