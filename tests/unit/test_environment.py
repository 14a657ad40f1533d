"""The tests ignore the caller's environment variables."""

import json
import sys
from pathlib import Path

import pytest

from tests.support.clients import run

pytestmark = pytest.mark.extended


def evaluate_after_conftest(expression: str) -> object:
    imports = "import tests.conftest, json, os, typer.rich_utils, urllib.request"
    script = f"{imports}; print(json.dumps({expression}))"
    return json.loads(run(sys.executable, "-c", script, cwd=Path(__file__).parents[2]))


def test_only_the_tests_own_settings_remain(monkeypatch: pytest.MonkeyPatch) -> None:
    kept = ["SEATWARDEN_EXAMPLES", "SEATWARDEN_TEST_LONG"]
    names = [*kept, "SEATWARDEN_ARCHIVE_URL", "seatwarden_policy", "PGSSLMODE"]
    for name in names:
        monkeypatch.setenv(name, "1")
    assert evaluate_after_conftest(f"sorted(os.environ.keys() & {names})") == kept


def test_typer_is_not_forced_to_use_colours(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("GITHUB_ACTIONS", "FORCE_COLOR", "PY_COLORS"):
        monkeypatch.setenv(name, "1")
    assert not evaluate_after_conftest("typer.rich_utils.FORCE_TERMINAL")


@pytest.mark.parametrize(
    ("no_proxy", "proxied"), [("", ["a.test", "b.test"]), ("a.test", ["b.test"]), ("*", [])]
)
def test_proxy_is_kept_only_for_other_hosts(
    no_proxy: str, proxied: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    monkeypatch.delenv("no_proxy")
    hosts = ["127.0.0.1", "localhost", "a.test", "b.test"]
    expression = f"[host for host in {hosts} if not urllib.request.proxy_bypass(host)]"
    assert evaluate_after_conftest(expression) == proxied
