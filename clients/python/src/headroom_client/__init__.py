"""Clients for the Headroom rate limiter: `Client` blocks, `AsyncClient` is for asyncio.

    client = headroom.Client(["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
    if client.check({"api_key": key}):
        ...

Applications use `headroom.flask`, `headroom.django` or `headroom.fastapi`. Middleware for other frameworks is in
`headroom.asgi` and `headroom.wsgi`, and nodes for tests are in `headroom.testing`. The names `headroom` and
`headroom_client` stand for the same package.
"""

from ._async import AsyncClient, AsyncReservation
from ._decision import Decision, Limit
from ._errors import Denied, Error, InvalidArgument, Unauthorized, Unavailable
from ._event import Event
from ._failover import Options
from ._headers import response_headers
from ._lease import Lease
from ._methods import Attributes, Check
from ._overrides import Override
from ._sync import Client, Reservation
from ._usage import Usage

__all__ = [
    "AsyncClient",
    "AsyncReservation",
    "Attributes",
    "Check",
    "Client",
    "Decision",
    "Denied",
    "Error",
    "Event",
    "InvalidArgument",
    "Lease",
    "Limit",
    "Options",
    "Override",
    "Reservation",
    "Unauthorized",
    "Unavailable",
    "Usage",
    "response_headers",
]
