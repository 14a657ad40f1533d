"""rabbitmq.conf, definitions.json and passwords.py: what the two versions make of them."""

from __future__ import annotations

import json
import re
import stat
import subprocess
import time
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import urlopen

import aio_pika
import pytest
from aio_pika.exceptions import AMQPConnectionError

from tests.system.deployment.broker import DEFINITIONS, RABBITMQ, Deployed, make_passwords
from tests.system.deployment.files import DEPLOY, read

FIGURES_SECONDS = 30
UNFILLED = "-- put in by passwords.py --"
TAKEN = {
    "heartbeat": "10",
    "consumer_timeout": "1800000",
    "max_message_size": "16777216",
    "vm_memory_high_watermark": "0.600000",
    "cluster_partition_handling": "pause_minority",
}


def defined() -> dict[str, list[dict[str, Any]]]:
    found: dict[str, list[dict[str, Any]]] = json.loads((RABBITMQ / DEFINITIONS).read_text())
    return found


def asked(deployed: Deployed, key: str, otherwise: str = "none") -> str:
    return deployed.node.eval(f"application:get_env(rabbit, {key}, {otherwise})")


def test_each_line_is_taken(deployed: Deployed) -> None:
    assert {key: asked(deployed, key) for key in TAKEN} == TAKEN
    assert set(asked(deployed, "auth_mechanisms").strip("[]").split(", ")) == {
        "'PLAIN'",
        "'AMQPLAIN'",
    }


def test_the_broker_has_each_figure_that_an_alert_asks_for(deployed: Deployed) -> None:
    rules = (DEPLOY / "prometheus" / "alerts.yaml").read_text()
    of_queues = set(re.findall(r"rabbitmq_detailed_\w+", rules))
    others = set(re.findall(r"rabbitmq_disk_\w+", rules))
    jobs = {job["job_name"]: job for job in read("prometheus/prometheus.yaml")["scrape_configs"]}
    job = jobs["rabbitmq-queues"]
    asked_for = urlencode(job["params"], doseq=True)
    deadline = time.monotonic() + FIGURES_SECONDS
    while missing := [
        *(of_queues - told(deployed, f"{job['metrics_path']}?{asked_for}")),
        *(others - told(deployed, "/metrics")),
    ]:
        assert time.monotonic() < deadline, missing
        time.sleep(0.2)  # the broker counts every five seconds
    assert of_queues
    assert others


def told(deployed: Deployed, page: str) -> set[str]:
    with urlopen(f"{deployed.figures}{page}") as answer:  # noqa: S310 - our own node
        return set(re.findall(r"^rabbitmq_\w+", answer.read().decode(), re.MULTILINE))


def test_only_the_users_of_the_definitions_are_there(deployed: Deployed) -> None:
    name = "binary_to_list(proplists:get_value(user, User))"
    users = "User <- rabbit_auth_backend_internal:list_users()"
    there = json.loads(deployed.node.eval(f"lists:sort([{name} || {users}])"))
    assert there == sorted(user["name"] for user in defined()["users"])


async def test_a_new_password_holds_at_once_and_the_old_one_no_more(deployed: Deployed) -> None:
    old = deployed.url("reader")
    (deployed.folder / "reader").unlink()
    assert "reader" in make_passwords(deployed.folder)
    assert deployed.imported(DEFINITIONS) == "ok"
    with pytest.raises(AMQPConnectionError, match="ACCESS_REFUSED"):
        await aio_pika.connect(old)
    await (await aio_pika.connect(deployed.url("reader"))).close()


def test_definitions_without_passwords_are_refused(deployed: Deployed) -> None:
    (deployed.folder / "unfilled.json").write_text((RABBITMQ / DEFINITIONS).read_text())
    assert deployed.imported("unfilled.json").startswith("{error, ")


def test_passwords_are_made_once_and_for_their_owner(tmp_path: Path) -> None:
    folder = tmp_path / "secrets"
    told = make_passwords(folder)
    made = {file.name: file.read_text() for file in folder.iterdir() if file.name != DEFINITIONS}
    assert set(made) == {
        "engine",
        "gateway",
        "operator",
        "reader",
        "seatwarden",
        "console",
        "grafana",
    }
    assert len(set(made.values())) == len(made)
    assert all(len(password.strip()) == 43 for password in made.values())
    assert not any(password.strip() in told for password in made.values())
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    definitions = folder / DEFINITIONS
    before = definitions.stat().st_ino, definitions.read_text()
    make_passwords(folder)
    assert {name: (folder / name).read_text() for name in made} == made
    # The file that a container has, with new salt in it.
    assert definitions.stat().st_ino == before[0]
    assert definitions.read_text() != before[1]


def test_a_file_that_is_no_password_is_told_and_left_alone(tmp_path: Path) -> None:
    (tmp_path / "engine").write_text("two\nlines\n")
    with pytest.raises(subprocess.CalledProcessError) as caught:
        make_passwords(tmp_path)
    assert caught.value.returncode == 2
    assert f"{tmp_path / 'engine'} must have one line" in caught.value.stderr
    assert (tmp_path / "engine").read_text() == "two\nlines\n"


def test_what_is_in_the_repository_has_no_password() -> None:
    users = defined()["users"]
    assert {user["password_hash"] for user in users} == {UNFILLED}
    assert not any("password" in user for user in users)
