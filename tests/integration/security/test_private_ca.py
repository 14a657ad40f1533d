"""A private CA without the extension keyUsage, which Python's strict verification refuses."""

import asyncio
import re
import ssl
from pathlib import Path

import pytest

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.transport import LoginError
from seatwarden_client import Engine
from tests.support.cli import invoke
from tests.support.clients import until
from tests.support.rabbitmq import certificates
from tests.support.rabbitmq.proxy import Proxy
from tests.support.tools import run_tool

GUIDE = Path(__file__).parents[3] / "deploy/docs/installation.md"


async def test_cause_is_named_and_the_guides_remedy_works(broker, tmp_path, monkeypatch, caplog):
    config = re.sub(r"keyUsage.*\n", "", certificates._OPENSSL_CONFIG)  # noqa: SLF001
    monkeypatch.setattr(certificates, "_OPENSSL_CONFIG", config)
    authority = certificates.CertificateAuthority(tmp_path / "ca")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.sign("broker", host="IP:127.0.0.1"))

    async def run_engine():
        async with Engine(url):
            await asyncio.Event().wait()

    async with Proxy(broker.node.port, context) as proxy:
        address = proxy.redirect(broker.url).replace("amqp", "amqps", 1)
        url = f"{address}?cafile={authority.certificate}"
        with pytest.raises(LoginError, match="keyUsage"):
            await RabbitTransport(url).connect()

        report = (await asyncio.to_thread(invoke, "doctor", "--amqp", url)).stdout
        assert "keyUsage" in report
        assert "Start the broker" not in report

        engine = asyncio.create_task(run_engine())
        await until(lambda: "keyUsage" in caplog.text)
        engine.cancel()
        await asyncio.wait([engine])

        (remedy,) = re.findall(r"```\n(openssl x509 .*?)```", GUIDE.read_text(), re.DOTALL)
        run_tool("bash", "-ec", remedy, cwd=tmp_path / "ca")
        connection = await RabbitTransport(f"{address}?cafile={tmp_path}/ca/new-ca.pem").connect()
        await connection.close()
