"""The health checks ask the local program, even if the environment names a proxy."""

import http.server
import json
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.system.deployment.files import DEPLOY, compose, final_stage

IMAGE_CHECK = json.loads(dict(final_stage())["HEALTHCHECK"].partition("CMD ")[2])
COMPOSE_CHECKS = {
    name: service["healthcheck"]["test"][1:]
    for name, service in compose()["services"].items()
    if "healthcheck" in service
}


@contextmanager
def health_server(path: str, status: int) -> Iterator[int]:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(status if self.path == path else 404)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield server.server_port
        server.shutdown()
        thread.join()


@pytest.mark.parametrize(("status", "healthy"), [(200, True), (503, False)])
@pytest.mark.parametrize(
    ("check", "path"),
    [(IMAGE_CHECK, "/live"), (COMPOSE_CHECKS["console"], "/sign-in")],
    ids=["image", "console"],
)
def test_check_follows_the_status(check: list[str], path: str, status: int, healthy: bool) -> None:
    program, option, code = check
    assert program == "python"
    with health_server(path, status) as port:
        environment = {"SEATWARDEN_HEALTH": f"0.0.0.0:{port}", "http_proxy": "http://127.0.0.1:1"}
        argv = (sys.executable, option, code.replace("8642", str(port)))
        result = subprocess.run(argv, env=environment, capture_output=True, check=False)
    assert (result.returncode == 0) == healthy


def test_wget_uses_no_proxy() -> None:
    """The images have BusyBox's wget, which ignores `no_proxy` and has no `--no-proxy`."""
    commands = [" ".join(check) for check in COMPOSE_CHECKS.values() if check[0] == "wget"]
    assert commands
    assert [command for command in commands if " -Y off " not in command] == []


def test_curl_uses_no_proxy() -> None:
    guides = "".join(file.read_text() for file in DEPLOY.glob("docs/*.md"))
    commands = re.findall(r"\bcurl .*", guides)
    assert commands
    assert [command for command in commands if " --noproxy '*' " not in command] == []
