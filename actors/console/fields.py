"""Read the numbers that people type into the console's forms.

The pages send each value as it was typed, so this is the only place that interprets it. A value
that could mean two things is refused. Every `ValueError` here has a message for the person who
typed the value, which the page shows at the field.
"""

import math
import re

_PLAIN = re.compile(r"(?P<whole>\d*)([.,](?P<fraction>\d*))?", re.ASCII)
_GROUPED = re.compile(
    r"(?P<whole>[1-9]\d{0,2}(?P<separator>[.,' ])\d{3}((?P=separator)\d{3})*)"
    r"((?!(?P=separator))[.,](?P<fraction>\d+))?",
    re.ASCII,
)
_LAKHS = re.compile(r"(?P<whole>[1-9]\d?(,\d\d)+,\d{3})(\.(?P<fraction>\d+))?", re.ASCII)
"""Indian grouping, as in 1,00,000."""
_AMBIGUOUS = re.compile(r"(?P<before>[1-9]\d{0,2})(?P<separator>[.,])(?P<after>\d{3})", re.ASCII)
_SCIENTIFIC = re.compile(r"(\d+\.?\d*|\.\d+)[eE][+-]?\d{1,4}", re.ASCII)
_SEPARATORS = {",": "comma", ".": "point"}


def read_number(text: str, maximum: float = math.inf) -> str:
    """Return a typed number as a decimal string, with a point and without thousands separators.

    Args:
        text: The number as typed.
        maximum: The field's largest value. If that is 600, `47.999` cannot mean 47999.

    Raises:
        ValueError: If the text is not one number, or if its separator is ambiguous.

    >>> [read_number(text) for text in ("7,5", "2 100", "1,234.50", "1.234,50", "0.125", "-4")]
    ['7.5', '2100', '1234.50', '1234.50', '0.125', '-4']
    """
    text = " ".join(text.split())  # This also replaces the no-break spaces in a pasted number.
    sign = "-" if text.startswith("-") else ""
    digits = text.removeprefix(sign or "+")
    if _is_ambiguous(digits, maximum):
        raise ValueError(_describe_ambiguity(sign, digits, maximum))
    if _SCIENTIFIC.fullmatch(digits):
        return sign + digits

    match = _PLAIN.fullmatch(digits) or _GROUPED.fullmatch(digits) or _LAKHS.fullmatch(digits)
    if match is None or not (match["whole"] or match["fraction"]):
        raise ValueError(_describe_other_text(digits))
    whole = re.sub(r"\D", "", match["whole"]) or "0"
    if match["fraction"]:
        return f"{sign}{whole}.{match['fraction']}"
    return sign + whole


def _is_ambiguous(digits: str, maximum: float) -> bool:
    """Return whether a number's only separator could separate either thousands or decimals."""
    match = _AMBIGUOUS.fullmatch(digits)
    if match is None:
        return False
    is_too_large = int(match["before"] + match["after"]) > maximum
    # Nobody writes 1 as 1,000. Such a number is rather a duration in milliseconds.
    is_round = match["after"].endswith("00")
    return is_round or not is_too_large


def _describe_ambiguity(sign: str, digits: str, maximum: float) -> str:
    separator = digits[-4]
    whole = digits.replace(separator, "")
    decimal = digits.replace(separator, ".").rstrip("0").rstrip(".")
    choices = f"{sign}{whole} or {sign}{decimal}"
    if _is_ambiguous(decimal, maximum):
        choices = f"{sign}{whole}, or add a zero to mark the decimals: {sign}{decimal}0"
    return (
        f"The {_SEPARATORS[separator]} in {sign}{digits} could separate thousands or decimals."
        f" Enter {choices}."
    )


def _describe_other_text(digits: str) -> str:
    if not digits:
        return "This field is empty. Enter one number, such as 20 or 7.5."
    if re.fullmatch(r"[-0-9.,' ]+", digits):
        return "Enter one number, such as 2100 or 7.5, and check its separators."
    return "Enter one number, such as 20 or 7.5, without a currency sign or a unit."
