"""The audit stream's messages: JSON arrays of CloudEvents, compressed with Zstandard.

A message holds the outputs, timelines and other audit records of one commit. It starts with the
text of every policy that those records name, so that it can still be understood when older messages
have expired.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

import msgspec
import pydantic_core
import yaml

from actors import zstd
from actors.broker.topology import AUDIT, DECISIONS, MAX_MESSAGE_BYTES
from actors.broker.transport import Message
from actors.contract.audit import PolicyData, PolicyRecord
from actors.timeline.recorder import AuditRecord
from statecharts.messages.batches import load_all
from statecharts.messages.outputs import SOURCE, TableTaken
from statecharts.policies.policy import Policy

KIND = "seatwarden.records"
"""The AMQP type. Readers skip messages of other types."""
POLICY_TYPE: Final = "seatwarden.policy.v1"
MAX_BYTES = 4 << 20
"""The limit on a message's uncompressed size."""
_UNAUDITED_KEY_PREFIX = f"{TableTaken.name}."
"""This output concerns no turn. An archiver would report it as a record of an unknown type."""


def collect(outgoing: Iterable[Message], records: Iterable[AuditRecord]) -> list[Any]:
    """Return a commit's CloudEvents. A decision is included even if its timeline was lost."""
    # The outputs are copied into the audit stream, instead of binding the stream to their exchange.
    # With such a binding the broker could route every decision, so the worker would not notice that
    # an engine's queue is missing.
    events = []
    for message in outgoing:
        is_audited = not message.routing_key.startswith(_UNAUDITED_KEY_PREFIX)
        if message.exchange == DECISIONS and is_audited:
            events += load_all(message.body)
    events += [record.as_json() for record in records]
    return events


def encode(records: Sequence[Mapping[str, Any]], policies: Mapping[str, Policy]) -> list[Message]:
    """Pack CloudEvents into messages, in order.

    Args:
        records: The CloudEvents.
        policies: The policies that they name, by digest.
    """
    if not records:
        return []
    references = (record["data"].get("policy") for record in records)
    named = {reference["digest"] for reference in references if reference}
    texts = [_policy_record(policies[digest]) for digest in sorted(named & policies.keys())]
    body = msgspec.json.encode([*texts, *records])
    compressed = zstd.compress(body, checksum=True)

    is_too_large = len(body) > MAX_BYTES or len(compressed) > MAX_MESSAGE_BYTES
    if is_too_large and len(records) > 1:
        half = len(records) // 2
        return encode(records[:half], policies) + encode(records[half:], policies)
    if is_too_large and len(records[0]["data"].get("entries", ())) > 1:
        # Shorten the timeline, which the broker would otherwise reject at every retry. Only
        # extremely long ids can make a single timeline so large.
        shorter = {**records[0], "data": _drop_largest_entry(records[0]["data"])}
        return encode([shorter], policies)
    return [Message("", AUDIT, compressed, "application/zstd", KIND)]


def _drop_largest_entry(data: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a timeline without its largest entry, but with the turn's start."""
    entries = list(data["entries"])
    largest = max(entries[1:], key=lambda entry: len(str(entry)))
    entries.remove(largest)
    return {**data, "entries": entries, "omitted_entries": data["omitted_entries"] + 1}


def decode(body: bytes) -> list[Any]:
    """Return the records in a message, without validating them.

    Raises:
        ValueError: If the body is not a compressed JSON array of at most `MAX_BYTES`.
    """
    records = pydantic_core.from_json(decompress(body), allow_inf_nan=False)
    if isinstance(records, list):
        return records
    raise ValueError("the message is not a JSON array")


def decompress(body: bytes) -> bytes:
    """Return a message's content, or raise `ValueError` if it is damaged or too large."""
    return zstd.decompress(body, MAX_BYTES)


def _policy_record(policy: Policy) -> PolicyRecord:
    # Include the defaults, which a later version may change.
    text = _to_yaml(policy.model_dump_json())
    data = PolicyData(name=policy.name, digest=policy.digest, text=text)
    return PolicyRecord(
        specversion="1.0", id=policy.digest, source=SOURCE, type=POLICY_TYPE, data=data
    )


@lru_cache
def _to_yaml(document: str) -> str:
    return yaml.safe_dump(pydantic_core.from_json(document), sort_keys=False, allow_unicode=True)
