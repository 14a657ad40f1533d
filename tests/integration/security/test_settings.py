"""The setting that says who may say what; and that YAML is read by the safe loader alone."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

from actors.cli.settings import SettingsError, effective
from actors.worker.permissions import Say
from tests.unit.cli.test_commands import call

ROOT = Path(__file__).parents[3]
LIST = "engine:turns,gateway:sessions,operator:relays"
URL = "amqp://seat%40warden:hush@broker/"


def test_it_is_off_unless_it_is_set() -> None:
    assert effective().options.publishers is None
    assert effective(publishers="").options.publishers is None


def test_it_is_read_with_the_user_of_the_address() -> None:
    publishers = effective(publishers=LIST, amqp_url=URL).options.publishers
    assert publishers is not None
    assert publishers.own == "seat@warden"
    assert publishers.allowed["engine"] == {Say.TURNS}


def test_config_shows_it() -> None:
    done = call("config", SEATWARDEN_PUBLISHERS=LIST, SEATWARDEN_AMQP_URL=URL)
    assert done.exit_code == 0
    assert f"SEATWARDEN_PUBLISHERS={LIST}\n" in done.output


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("engine=turns", "'engine=turns' is no user with what he may say"),
        ("engine:turns", "nobody may say anything of sessions: all of that would be refused"),
        (f"{LIST},seat@warden:turns", "user 'seat@warden' is the service's own"),
    ],
)
def test_what_cannot_be_meant_ends_the_start(text: str, told: str) -> None:
    with pytest.raises(SettingsError, match=r"^SEATWARDEN_PUBLISHERS: ") as caught:
        effective(publishers=text, amqp_url=URL)
    assert told in str(caught.value)
    assert "hush" not in str(caught.value)
    done = call("run", SEATWARDEN_PUBLISHERS=text, SEATWARDEN_AMQP_URL=URL)
    assert done.exit_code == 2
    assert told in done.output


UNSAFE = {
    "load", "load_all", "unsafe_load", "unsafe_load_all", "full_load", "full_load_all", "Loader",
    "UnsafeLoader", "FullLoader", "CLoader", "CUnsafeLoader", "CFullLoader", "Dumper",
}  # fmt: skip


def test_yaml_is_read_by_the_safe_loader_alone() -> None:
    for folder in ("actors", "statecharts", "deploy", "tests"):
        for file in (ROOT / folder).rglob("*.py"):
            for node in ast.walk(ast.parse(file.read_text())):
                if isinstance(node, ast.ImportFrom):
                    assert node.module != "yaml", file
                if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
                    assert node.value.id != "yaml" or node.attr not in UNSAFE, (file, node.attr)
