"""Numbers and times as people type them."""

import pytest

from actors.console.fields import read_number
from actors.times import read_time
from statecharts.base.time import from_rfc3339


@pytest.mark.parametrize(
    ("text", "number"),
    [
        (" 2100 ", "2100"), ("2 100", "2100"), ("2\u202f100", "2100"), ("2'100", "2100"),
        ("7,25", "7.25"), ("0,125", "0.125"), (".5", "0.5"), ("5.", "5"), ("2.1000", "2.1000"),
        ("1,234,567", "1234567"), ("1.234.567,8", "1234567.8"), ("1234,567", "1234.567"),
        ("1,00,000", "100000"), ("12,34,567.5", "1234567.5"), ("1E+2", "1E+2"), ("-7,5", "-7.5"),
    ],
)  # fmt: skip
def test_number_with_one_meaning_is_read(text: str, number: str) -> None:
    assert read_number(text) == number


@pytest.mark.parametrize(("text", "separator"), [("2,100", "comma"), ("2.100", "point")])
def test_ambiguous_separator_is_named(text: str, separator: str) -> None:
    with pytest.raises(ValueError, match=separator):
        read_number(text)


@pytest.mark.parametrize(
    "text", ["", ".", "-", "$5", "5 s", "450, 120", "45 12", "1,2,3", "1,234,56", "NaN", "\u0665"]
)
def test_other_text_is_not_a_number(text: str) -> None:
    with pytest.raises(ValueError, match="one number"):
        read_number(text)


@pytest.mark.parametrize(
    "text",
    ["2027-01-05 06:14", "2027-01-05 6:14 UTC", "2027-01-05T06:14:00Z", "2027-01-05t06:14:00.000z",
     "2027-01-05T07:14+01:00"],
)  # fmt: skip
def test_time_is_read(text: str) -> None:
    assert read_time(text).instant == from_rfc3339("2027-01-05T06:14:00Z")


@pytest.mark.parametrize("text", ["05.01.2027", "06:14", "2027-02-30", "2027-01-05 25:00"])
def test_other_text_is_not_a_time(text: str) -> None:
    with pytest.raises(ValueError, match="must be a date"):
        read_time(text)


@pytest.mark.parametrize(
    ("text", "choices"),
    [("1,000", "1000 or 1."), ("1.000", "1000 or 1."), ("2,100", "2100 or 2.1.")],
)  # fmt: skip
def test_small_field_asks_too(text: str, choices: str) -> None:
    with pytest.raises(ValueError, match="thousands") as error:
        read_number(text, maximum=600)
    assert str(error.value).endswith(choices)


def test_hint_offers_only_numbers_that_are_accepted() -> None:
    with pytest.raises(ValueError, match=r"2125, .* 2\.1250"):
        read_number("2,125")


@pytest.mark.parametrize("text", ["", " ", "1,2,3", "450, 120"])
def test_currency_sign_is_not_blamed_without_one(text: str) -> None:
    with pytest.raises(ValueError, match="one number") as error:
        read_number(text)
    assert "currency" not in str(error.value)
