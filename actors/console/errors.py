"""The error that the HTTP API reports to its clients."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

CHECK_ACCESS = "Check the console's broker login, and its permissions in definitions.json"


@dataclass(eq=False)
class ApiError(Exception):
    """A request failed in a way that is reported to the client.

    Attributes:
        status: The HTTP status.
        code: A stable identifier for programs.
        detail: What went wrong.
        advice: What the client can do about it.
        extra: Additional top-level fields of the response body.
        headers: Additional response headers.
    """

    status: int
    code: str
    detail: str
    advice: str
    extra: Mapping[str, Any] | None = None
    headers: Mapping[str, str] | None = None

    def __str__(self) -> str:
        return f"{self.detail[:1].upper()}{self.detail[1:]}. {self.advice}"
