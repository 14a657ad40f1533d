"""The pamqp workaround, and when it is applied."""

import subprocess
import sys

from pamqp.commands import Basic

from actors.broker.pamqp_patch import patch_pamqp

PROBE = """
from pamqp import decode
from typer.testing import CliRunner

strict = decode.METHODS["shortstr"]

import actors.broker.rabbitmq
from actors.cli.app import COMMANDS, build_app

build_app()
assert decode.METHODS["shortstr"] is strict, "patched on import"
for command in COMMANDS:
    CliRunner().invoke(build_app(command), [command, "--help"])
    assert decode.by_type(bytes([1, 255]), "shortstr") == (2, chr(0xFFFD)), command
    decode.METHODS["shortstr"] = strict
"""


def test_patch_is_applied_by_every_command_but_not_on_import() -> None:
    subprocess.run([sys.executable, "-c", PROBE], check=True)


def test_timestamp_out_of_range_drops_the_properties() -> None:
    patch_pamqp()
    properties = Basic.Properties()
    flags = properties.flags["message_id"] | properties.flags["timestamp"]
    properties.unmarshal(flags, b"\x02m1" + b"\xff" * 8)
    assert (properties.message_id, properties.timestamp) == (None, None)
