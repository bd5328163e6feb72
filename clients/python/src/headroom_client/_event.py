"""What the option `on_event` is called with."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from ._decision import Decision
from ._errors import Error


@dataclass(slots=True)
class Event:
    """A decision, or a call that has failed. A decision that the `fail` option or a full node has made is both."""

    method: str
    """The protocol's method, such as "check"."""
    attributes: Mapping[str, Any]
    """The call's, which may hold secrets such as an API key."""
    decision: Decision | None
    error: Error | None
    duration: float
    """In seconds, with all retries."""

    def _for_hook(self) -> Event:
        """With a copy of the attributes, in which the middleware's bytes are text."""
        return replace(self, attributes={name: value.decode(errors="replace") if isinstance(value, bytes) else value
                                         for name, value in self.attributes.items() if name != "no_attributes"})
