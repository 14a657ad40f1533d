"""The image, as far as it can be made without Docker: its steps, done here."""

from __future__ import annotations

import http.server
import json
import shutil
import subprocess
import sys
import threading
import venv
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.tools import run_tool
from tests.system.deployment.files import ROOT, dockerfile, final_stage


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Do what the first two stages do; gives the folder with the commands."""
    source, wheels, target = (tmp_path_factory.mktemp(name) for name in ("src", "wheels", "venv"))
    for instruction, argument in dockerfile():
        if instruction == "COPY" and "--from" not in argument:
            for name in argument.split()[:-1]:
                held, copy = ROOT / name, source / name
                copy.parent.mkdir(exist_ok=True)
                if held.is_dir():
                    shutil.copytree(held, copy, ignore=shutil.ignore_patterns("__pycache__"))
                else:
                    shutil.copy(held, copy)
    pip = (sys.executable, "-m", "pip", "--disable-pip-version-check", "--quiet")
    build = ("--no-deps", "--no-build-isolation", "--wheel-dir", wheels)
    run_tool(*pip, "wheel", *build, ".", cwd=source)
    (wheel,) = wheels.glob("*.whl")
    venv.create(target, symlinks=True)
    into = (*pip, "--python", target / "bin" / "python", "install", "--no-compile")
    run_tool(*into, "--no-deps", "--require-hashes", "-r", source / "deploy" / "requirements.lock")
    run_tool(*into, "--no-deps", "--no-index", wheel)
    return target / "bin"


def test_the_program_works_with_what_the_image_has(installed: Path) -> None:
    assert "seatwarden 0." in run_tool(installed / "seatwarden", "--version", cwd=installed)
    assert "Run the service" in run_tool(installed / "seatwarden", "--help", cwd=installed)
    assert "adda52" in run_tool(installed / "seatwarden", "policy", "list", cwd=installed)


def test_it_has_what_health_and_amqp_need_and_no_tools_of_ours(installed: Path) -> None:
    run_tool(
        installed / "python",
        "-c",
        "import actors.worker.health, actors.broker.rabbitmq",
        cwd=installed,
    )
    there = "import importlib.util as u; print([n for n in ('pytest', 'mypy') if u.find_spec(n)])"
    assert run_tool(installed / "python", "-c", there, cwd=installed) == "[]\n"


def test_it_runs_as_nobody_in_particular() -> None:
    instructions = dict(final_stage())
    user, _, group = instructions["USER"].partition(":")
    assert int(user) > 0
    assert int(group) > 0
    assert json.loads(instructions["ENTRYPOINT"]) == ["seatwarden"]
    assert json.loads(instructions["CMD"]) == ["run"]
    # What comes behind USER could write to the image no more.
    order = [instruction for instruction, _ in final_stage()]
    assert not {"RUN", "COPY"} & set(order[order.index("USER") :])


def test_each_stage_begins_with_one_release_of_python() -> None:
    (base,) = [argument for instruction, argument in dockerfile() if instruction == "ARG"]
    assert base.startswith("PYTHON=python:3.11.")
    stages = [
        argument.split()[0] for instruction, argument in dockerfile() if instruction == "FROM"
    ]
    assert stages == ["${PYTHON}"] * 3


def test_nothing_is_installed_without_a_hash() -> None:
    for instruction, argument in dockerfile():
        for command in argument.split("&&") if instruction == "RUN" else ():
            if "pip install" in command or "pip wheel" in command:
                assert "--require-hashes" in command or "--no-deps" in command


@contextmanager
def answering(status: int) -> Iterator[int]:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(status if self.path == "/live" else 404)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield server.server_port
        server.shutdown()
        thread.join()


@pytest.mark.parametrize(("status", "well"), [(200, True), (503, False)])
def test_the_health_check_asks_live(status: int, well: bool) -> None:
    (check,) = [argument for instruction, argument in final_stage() if instruction == "HEALTHCHECK"]
    program, *arguments = json.loads(check.partition("CMD ")[2])
    assert program == "python"
    with answering(status) as port:
        environment = {"SEATWARDEN_HEALTH": f"0.0.0.0:{port}"}
        done = subprocess.run(
            [sys.executable, *arguments], env=environment, capture_output=True, check=False
        )
    assert (done.returncode == 0) == well
