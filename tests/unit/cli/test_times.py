"""Times as people type them in options."""

import pytest

from actors.cli.common import parse_time
from statecharts.base.time import from_rfc3339
from tests.support.cli import invoke


@pytest.mark.parametrize(
    ("text", "utc", "has_zone"),
    [
        ("2027-01-05", "00:00:00", False),
        ("20270105", "00:00:00", False),
        ("2027-01-05T04:00", "04:00:00", False),
        (" 2027-01-05 04:00:07.250 ", "04:00:07.250", False),
        ("2027-01-05t04:00z", "04:00:00", True),
        ("2027-01-05 04:00:00 UTC", "04:00:00", True),
        ("2027-01-05T09:30+0530", "04:00:00", True),
        ("2027-01-05 09:30:00 +0530", "04:00:00", True),
        ("2027-01-05 04", "04:00:00", False),
        ("20270105 0400", "04:00:00", False),
        ("20270105T040000Z", "04:00:00", True),
        ("2027-01-05T04:00:00,5+00:00", "04:00:00.5", True),
        ("2027-01-04T23:00:00-05", "04:00:00", True),
    ],
)
def test_ordinary_forms(
    text: str, utc: str, has_zone: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    assert parse_time("--since", text) == from_rfc3339(f"2027-01-05T{utc}Z")
    assert ("UTC" in capsys.readouterr().err) is not has_zone


@pytest.mark.parametrize(
    "text",
    ["01/05/2027", "yesterday", "2027-02-30", "0001-01-01T00:00+05", "", "2027-01-05 19.30+00:00",
     "2027-01-05T19:30.5", "2027-01-05+05:30", "2027-01-05-06", "2027-01-05 19:30+05:75"],
)  # fmt: skip
def test_other_forms_are_refused(text: str) -> None:
    result = invoke("explain", "--since", text)
    assert result.exit_code == 2
    assert "--since: must be" in result.stderr
