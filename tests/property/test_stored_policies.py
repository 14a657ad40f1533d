"""A policy comes back the same from the journal and from its text in the audit stream."""

from collections.abc import Callable
from contextlib import suppress

import pytest
from pydantic import ValidationError

from actors import policy as policies
from actors.shard.snapshots import ShardSnapshot
from actors.timeline import audit_messages
from actors.worker.journal import Record, records
from statecharts.policies.policy import Policies, Policy
from tests.property.strategies import KEY_VALUES, nest_keys

BUNDLED = [*policies.load_bundled().by_name.values()]
OTHER = Policy.model_validate({"name": "other", "grace": []})


def vary(policy: Policy) -> list[Policy]:
    """Return a policy, and every valid one that differs from it in one key."""
    variants = [policy]
    for key, values in KEY_VALUES.items():
        for value in values:
            with suppress(ValidationError):
                variants.append(
                    Policy.model_validate(policy.model_dump() | nest_keys({key: value}))
                )
    assert len(variants) > len(KEY_VALUES)
    return variants


def rules(policy: Policy) -> dict[str, object]:
    keys = policy.model_dump(exclude={"source", "assumed"})
    return keys | {"covers_discards": policy.discard_variants}


def through_journal(policy: Policy) -> Policy:
    body = records.encode(Record(ShardSnapshot({}, {})), None, {policy.digest: policy}).body
    loaded = Policies({OTHER.name: OTHER}, OTHER.name)
    return records.load_policies(records.parse(body)["policies"], loaded)[policy.digest]


def through_audit_stream(policy: Policy) -> Policy:
    record = {"data": {"policy": {"digest": policy.digest}}}
    [message] = audit_messages.encode([record], {policy.digest: policy})
    return policies.parse(audit_messages.decode(message.body)[0]["data"]["text"], "stored.yaml")


@pytest.mark.parametrize("store", [through_journal, through_audit_stream])
@pytest.mark.parametrize("bundled", BUNDLED, ids=lambda policy: policy.name)
def test_policy_comes_back_the_same(bundled: Policy, store: Callable[[Policy], Policy]) -> None:
    for policy in vary(bundled):
        restored = store(policy)
        assert rules(restored) == rules(policy)
        # The journal keeps the digest, so compute it again from the keys.
        assert Policy.model_validate(restored.model_dump()).digest == policy.digest


@pytest.mark.parametrize("bundled", BUNDLED, ids=lambda policy: policy.name)
def test_policies_have_the_same_digest_only_if_their_rules_are_equal(bundled: Policy) -> None:
    by_digest: dict[str, dict[str, object]] = {}
    for policy in vary(bundled):
        assert by_digest.setdefault(policy.digest, rules(policy)) == rules(policy)


def test_journal_does_not_rely_on_the_readers_defaults() -> None:
    body = records.encode(Record(ShardSnapshot({}, {})), None, {OTHER.digest: OTHER}).body
    assert records.parse(body)["policies"][OTHER.digest].keys() == Policy.model_fields.keys()
