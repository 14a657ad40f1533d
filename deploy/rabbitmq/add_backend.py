#!/usr/bin/env python3
"""Add an engine or gateway with its own broker user and queues to a running broker.

    python3 deploy/rabbitmq/add_backend.py deploy/secrets /engine-blue/1 /engine-blue/2

The first part of a source names its user, and must start with `engine-` or `gateway-`. The user can
read only the queues of its own sources. Its password is kept in a file of its name in the folder.
Running this again is safe. To rotate the password, delete that file first.
"""

from __future__ import annotations

import argparse
import json
import re
import secrets
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

from passwords import DEFINITIONS, hash_password, read_password, write_atomically

SOURCE = re.compile(r"/(?P<user>(?P<role>engine|gateway)-[A-Za-z0-9_-]+)/[A-Za-z0-9_/-]+")
MAX_SOURCE_LENGTH = 96
"""A longer source would be hashed in queue names and routing keys."""
BINDINGS = {"engine": ["*.*.*.*.{}"], "gateway": ["countdown.{}", "event.refused.*.*.{}"]}
DELIVERY_LIMIT_VERSION = 4
"""From this major version, a queue needs a delivery limit of -1 to have none."""


def main() -> int:
    """Return 0 on success, or 2 if an argument is invalid or the broker cannot be changed."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("folder", type=Path, help="the folder that passwords.py has created")
    parser.add_argument("sources", nargs="+", type=parse_source, help="such as /engine-blue/1")
    parser.add_argument(
        "--rabbitmqctl", default="rabbitmqctl", type=shlex.split, help="the command that runs it"
    )
    arguments = parser.parse_args()
    if not (arguments.folder / "operator").is_file():
        # In another folder, an existing user would get a new password and be locked out.
        parser.error(f"{arguments.folder} is not the folder of passwords.py: it has no `operator`")
    try:
        version = run([*arguments.rabbitmqctl, "version"]).split()[-1]
        for source in arguments.sources:
            file = arguments.folder / source["user"]
            if not file.exists():
                write_atomically(file, secrets.token_urlsafe(32) + "\n")
            definitions = define(source, read_password(file), int(version.partition(".")[0]))
            run([*arguments.rabbitmqctl, "import_definitions"], json.dumps(definitions))
            sys.stdout.write(f"added {source[0]}; the password of {source['user']} is in {file}\n")
    except (OSError, ValueError, IndexError) as error:
        sys.stderr.write(f"add_backend.py: {error}\n")
        return 2
    return 0


def parse_source(text: str) -> re.Match[str]:
    """Return a source with the groups `user` and `role`."""
    if len(text) > MAX_SOURCE_LENGTH or not (source := SOURCE.fullmatch(text)):
        raise argparse.ArgumentTypeError(
            f"{text!r} must be /engine-NAME/ID or /gateway-NAME/ID, with at most"
            f" {MAX_SOURCE_LENGTH} letters, digits, slashes, hyphens and underscores"
        )
    return source


def define(source: re.Match[str], password: str, major_version: int) -> dict[str, Any]:
    """Return the definitions of a source's queue and user, modelled on the bundled user."""
    bundled, user, role = json.loads(DEFINITIONS.read_text()), source["user"], source["role"]

    def bundled_entry(section: str, key: str) -> dict[str, Any]:
        return {**next(entry for entry in bundled[section] if entry[key] == role), key: user}

    permissions = bundled_entry("permissions", "user") | {"read": rf"^{role}\./{user}/.+$"}
    vhost, name = permissions["vhost"], f"{role}.{source[0]}"
    limit = {"x-delivery-limit": -1} if major_version >= DELIVERY_LIMIT_VERSION else {}
    queue = {"name": name, "vhost": vhost, "durable": True, "auto_delete": False}
    binding = {"source": "seatwarden.decisions", "vhost": vhost, "destination": name}
    return {
        "users": [bundled_entry("users", "name") | {"password_hash": hash_password(password)}],
        "permissions": [permissions],
        "topic_permissions": [bundled_entry("topic_permissions", "user")],
        "queues": [queue | {"arguments": {"x-queue-type": "quorum", **limit}}],
        "bindings": [
            {
                **binding,
                "destination_type": "queue",
                "routing_key": key.format(source[0]),
                "arguments": {},
            }
            for key in BINDINGS[role]
        ],
    }


def run(command: list[str], stdin: str = "") -> str:
    """Run a command and return its output, or raise `OSError` if it fails."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)  # noqa: S603 - the operator's own command
    if result.returncode:
        raise OSError(f"`{shlex.join(command)}` failed: {(result.stderr or result.stdout).strip()}")
    return result.stdout


if __name__ == "__main__":
    sys.exit(main())
