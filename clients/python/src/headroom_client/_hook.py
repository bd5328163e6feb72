"""The option `on_refusal`, with which an application answers a denial in its own words.

The hook's response is read whole before any of it is sent, so that the usual one can follow any failure."""

import asyncio
import inspect
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple
from wsgiref.types import WSGIEnvironment

FRAMING_HEADERS = frozenset({"content-length", "transfer-encoding"})


class Reply(NamedTuple):
    status: int
    headers: list[tuple[str, str]]
    body: bytes


def checked_hook(hook: Callable[..., Any] | None) -> Callable[..., Any] | None:
    if hook is not None and not callable(hook):
        raise TypeError(f"on_refusal must be a function, not {hook!r}")
    return hook


def reply(status: int, headers: Iterable[tuple[str, str]], body: bytes) -> Reply:
    if not 300 <= status <= 599:
        raise ValueError(f"the response must have a status from 300 to 599, not {status}")
    return Reply(status, [(name, value) for name, value in headers if name.lower() not in FRAMING_HEADERS], body)


def read_wsgi(response: Any, environ: WSGIEnvironment, refused: object) -> Reply | None:
    """`response` is a WSGI application, such as a Response of Werkzeug. `refused` is the one that must not run."""
    if response is None:
        return None
    _require_response(response, refused)
    status, headers, chunks = 0, [], list[bytes]()

    def start_response(line: str, given: list[tuple[str, str]], exc_info: object = None) -> Callable[[bytes], None]:
        nonlocal status, headers
        status, headers = int(line[:3]), given
        return chunks.append

    body = response({**environ, "REQUEST_METHOD": "GET"}, start_response)  # The answer to HEAD needs the length too.
    try:
        chunks.extend(body)
    finally:
        if hasattr(body, "close"):
            body.close()
    return reply(status, headers, b"".join(chunks))


async def read_asgi(response: Any, scope: Mapping[str, Any], refused: object) -> Reply | None:
    """As `read_wsgi`, for an ASGI application such as a Response of Starlette, or an awaitable that gives one."""
    if inspect.isawaitable(response):
        response = await response
    if response is None:
        return None
    _require_response(response, refused)
    unread, sent = [{"type": "http.request"}], list[Mapping[str, Any]]()

    async def receive() -> Mapping[str, Any]:
        return unread.pop() if unread else await asyncio.Future()  # A stream listens for a hang-up until it ends.

    async def send(message: Mapping[str, Any]) -> None:
        sent.append(message)

    await response({**scope, "type": "http", "method": "GET", "extensions": {}}, receive, send)
    if not sent:
        raise ValueError("the response has sent nothing")
    start, *parts = sent
    headers = [(name.decode(), value.decode()) for name, value in start.get("headers", ())]
    return reply(start["status"], headers, b"".join(part.get("body", b"") for part in parts))


def _require_response(response: object, refused: object) -> None:
    if response is refused or not callable(response):
        raise TypeError(f"on_refusal must return a response or None, not a {type(response).__name__}")
