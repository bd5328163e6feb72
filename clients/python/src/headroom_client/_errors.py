"""The exceptions of this package."""

import re

from ._decision import Decision

_DETAIL = re.compile(r" \[([A-Z_]+)\]\Z")
_UNKNOWN_KEY = re.compile(r'(?:requests\[\d+\]: )?unknown key "(\w+)"')


class Error(Exception):
    """A call failed. `code` is one of the protocol's error codes."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message

    @property
    def detail(self) -> str | None:
        """The protocol's detail code, such as "IDS_FULL", if the error has one."""
        if match := _DETAIL.search(self.message):
            return match[1]
        # Nodes below protocol level 3 have no detail codes, and their wording cannot change.
        return "IDS_FULL" if self.code == "RESOURCE_EXHAUSTED" and "to remember" in self.message else None

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class InvalidArgument(Error):
    """The request is malformed."""


class Unauthorized(Error):
    """The token is missing or wrong, or its role does not allow the call."""


class Unavailable(Error):
    """No node could answer in time. The `fail` option says whether this is raised."""


class Denied(Exception):
    """A lease or a reservation was not granted, or a wait cannot end in time."""

    def __init__(self, decision: Decision) -> None:
        super().__init__(decision)
        self.decision = decision

    def __str__(self) -> str:
        decider = self.decision.decided_by or ("a node that is full" if self.decision.reason == "full" else "a limit")
        return self.decision.failure or f"denied by {decider}"


_CLASSES: dict[str, type[Error]] = {
    "INVALID_ARGUMENT": InvalidArgument,
    "UNAUTHENTICATED": Unauthorized,
    "PERMISSION_DENIED": Unauthorized,
    "UNAVAILABLE": Unavailable,
    "DEADLINE_EXCEEDED": Unavailable,
    "RESOURCE_EXHAUSTED": Unavailable,
    "INTERNAL": Unavailable,
}


def parse_error(text: str) -> Error:
    """The exception for a node's `CODE: message`."""
    code, _, message = text.partition(": ")
    return _CLASSES.get(code, Error)(code, message)


def unknown_key(error: Error) -> str | None:
    """The key that a node is too old for. The protocol fixes the form of this message."""
    match = _UNKNOWN_KEY.fullmatch(error.message) if error.code == "INVALID_ARGUMENT" else None
    return match[1] if match else None
