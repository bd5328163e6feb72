"""Rate limiting for Django, with one check for each request. In the settings:

    MIDDLEWARE += ["headroom.django.RateLimitMiddleware"]
    HEADROOM = {"nodes": ["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"], "identify": "shop.limits.identify"}
"""

import contextlib
import functools
import inspect
import weakref
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from typing import Any, NoReturn
from urllib.parse import unquote_to_bytes

from asgiref.sync import async_to_sync, iscoroutinefunction, markcoroutinefunction, sync_to_async
from django.conf import settings  # type: ignore[import-untyped]
from django.core.exceptions import PermissionDenied, RequestDataTooBig  # type: ignore[import-untyped]
from django.http import HttpResponse, RawPostDataException  # type: ignore[import-untyped]
from django.urls import get_resolver  # type: ignore[import-untyped]
from django.utils.module_loading import import_string  # type: ignore[import-untyped]

from . import _django_views, _hook
from ._decision import Decision
from ._failover import log
from ._gate import LARGE_BYTES, Refusal, Request, body_bytes
from ._layout import name_of, warn_once
from ._normalize import target_path
from ._route import EXEMPT, Identity, Route, declaration
from ._views import Visit, declare, declared
from .wsgi import _Checks, _header_bytes, _Middleware, _request

__all__ = ["RateLimitMiddleware", "exempt", "limit"]

MARK = "_headroom"
FUNCTION_OPTIONS = "identify", "cost", "on_refusal"
AFTER_INITIAL = declaration(None, None, None)
"""The innermost declaration of a view of REST framework whose handler has none."""


class _Visit(Visit):
    responders: tuple[object, ...] = ()
    """The functions whose return value is the response."""
    raised: Any = None
    """The response of a refusal that was raised, until that is caught."""
    view_name = ""

    def take_raised(self) -> Any:
        raised, self.raised = self.raised, None
        return raised


class _Refused(PermissionDenied):  # type: ignore[misc]
    """Ends a refused request from a function whose return value is not the response."""


class RateLimitMiddleware:
    """Checks each request just before its view, or in REST framework after authentication and permissions. The setting
    `HEADROOM` has the options of `headroom.wsgi.RateLimitMiddleware`. `identify` and `cost` get the request.
    `on_refusal` gets the decision and the request, and returns an `HttpResponse`. Each may be given by a dotted path.

    Under ASGI the check runs in the request's thread, so that they can use `request.user` and the database."""

    sync_capable = async_capable = True

    def __init__(self, get_response: Callable[[Any], Any]) -> None:
        options = {name: import_string(value) if name in FUNCTION_OPTIONS and isinstance(value, str) else value
                   for name, value in getattr(settings, "HEADROOM", {}).items()}
        self._shared = _Middleware[Callable[[Any], Any]](get_response, **options)
        if iscoroutinefunction(get_response):
            markcoroutinefunction(self)

    def __call__(self, request: Any) -> Any:
        checks = _Checks(self._shared, getattr(request, "scope", request.META), functools.partial(_call_hook, request))
        request.META[MARK] = _Visit(checks, functools.partial(_describe, request))
        if iscoroutinefunction(self):
            return self._call_async(request, checks)
        try:
            return _finish(request, checks, self._shared.app(request))
        except BaseException:
            checks.end(None)
            raise

    async def _call_async(self, request: Any, checks: _Checks) -> Any:
        try:
            return await sync_to_async(_finish)(request, checks, await self._shared.app(request))
        except BaseException:
            await sync_to_async(checks.end)(None)
            raise

    def process_view(self, request: Any, view: Any, *_: object) -> Any:
        visit, handler = request.META[MARK], _django_views.handler_in(view, request.method)
        visit.responders = inspect.unwrap(view), inspect.unwrap(handler)
        visit.view_name = name_of(_django_views.class_of(view) or view)
        visit.is_preflight = request.method == "OPTIONS" and _django_views.is_built_in_options(view, handler)
        if _django_views.rest_class_of(view) and not iscoroutinefunction(view):
            return _response(_dispatch_rest(visit, request, view, handler))
        return _response(visit.dispatch(*_declarations(view, handler), _caller(request)))

    def process_exception(self, request: Any, error: Exception) -> Any:
        return request.META[MARK].take_raised()


def limit[T](*, cost: int | Callable[[Any], int] | None = None, limits: Sequence[str] | None = None,
             identify: Identity | Callable[[Any], Identity | None] | None = None) -> Callable[[T], T]:
    """Declares the cost, limits and further attributes of a view, or of a view's class or method. On a function it goes
    below the decorators of authentication."""
    return functools.partial(_declare, declaration(cost, limits, identify))


def exempt[T](target: T) -> T:
    """Leaves the requests of a view, or of a view's class or method, unchecked."""
    return _declare(EXEMPT, target)


def _declare[T](route: Route, target: T) -> T:
    def reach(view: Callable[..., Any], args: tuple[Any, ...]) -> Any:
        request = args[0] if hasattr(args[0], "META") else args[1]
        if MARK not in request.META:
            log.warning("%s is not limited: it has not passed RateLimitMiddleware", request.path)
            return None
        refusal = _reach(request, route, view)
        if refusal and inspect.unwrap(view) not in (*request.META[MARK].responders, *_error_views(request)):
            _raise(request, refusal)
        return refusal

    def wrap(view: Callable[..., Any]) -> Callable[..., Any]:
        def checked(*args: Any, **kwargs: Any) -> Any:
            return reach(view, args) or view(*args, **kwargs)

        async def checked_async(*args: Any, **kwargs: Any) -> Any:
            return await sync_to_async(reach)(view, args) or await view(*args, **kwargs)

        return functools.wraps(view)(checked_async if iscoroutinefunction(view) else checked)

    return declare(MARK, route, target, None if isinstance(target, type) else wrap)


def _reach(request: Any, route: Route, function: object) -> Any:
    visit = request.META[MARK]
    visit.is_preflight &= request.method == "OPTIONS"  # Later middleware may have changed it.
    return visit.raised or _response(visit.reach(route, function, _caller(request)))


def _error_views(request: Any) -> list[object]:
    """Such as handler404. Django takes an exception from one of them for a crash."""
    resolver = get_resolver(getattr(request, "urlconf", None))
    return [inspect.unwrap(resolver.resolve_error_handler(status)) for status in (400, 403, 404, 500)]


def _raise(request: Any, refusal: Any) -> NoReturn:
    """A caller may ignore a returned refusal, as REST framework does with `initial`, or take it for a yes, as with
    `has_permission`. The request would go on without the skipped function."""
    visit = request.META[MARK]
    visit.raised = refusal
    if rest_view := getattr(request, "parser_context", {}).get("view"):  # This instance serves only this request.
        rest_view.handle_exception = lambda error: visit.take_raised() or refusal
    raise _Refused


def _declarations(view: Any, *methods: Any) -> tuple[list[Route], list[Route]]:
    view_class = _django_views.class_of(view)
    # The dispatch of an async class runs in the event loop, where no check may block.
    groups = declared(MARK, view_class, view_class and iscoroutinefunction(view) and view_class.dispatch)
    return groups, [route for route in declared(MARK, view, *methods) if route not in groups]


def _dispatch_rest(visit: _Visit, request: Any, view: Any, handler: Any) -> Refusal | None:
    """REST framework authenticates inside the view, in `initial`, so the check waits for that."""
    groups, decorators = _declarations(view, view.cls.initial, handler)
    routes, outer = groups + decorators, declared(MARK, view.cls, view)
    on_initial = declared(MARK, view.cls.initial)
    # Wrong credentials count against what is declared around authentication.
    visit.fallback = [route for route in (on_initial if declared(MARK, handler) else routes) if not route.is_exempt]
    is_decided_inside = bool(routes) and (routes[-1].is_exempt or routes[-1] not in outer)
    if is_decided_inside or not _django_views.has_authenticators(view):
        return visit.dispatch(groups, decorators, _caller(request))
    _django_views.call_after_initial(view.cls, _check_after_initial)
    _keep_body(request)
    visit.dispatch(groups, [*decorators, AFTER_INITIAL], _caller(request))
    if not _django_views.has_own_dispatch(view.cls):
        return None
    warn_once(f"{visit.view_name} has its own dispatch, so its requests are also checked before authentication, "
              "without their user and plan. Put @limit() on its handlers to check them only there")
    return visit.check_unless_checked(_caller(request))


def _check_after_initial(request: Any) -> None:
    visit = request.META.get(MARK)
    if visit and visit.due is AFTER_INITIAL and (refusal := _reach(request, AFTER_INITIAL, None)):
        _raise(request, refusal)


def _keep_body(request: Any) -> None:
    """For `cost` and `identify`. REST framework's CSRF check of a session would consume it."""
    has_session = settings.SESSION_COOKIE_NAME in request.COOKIES
    if has_session and request.method == "POST":
        with contextlib.suppress(RequestDataTooBig, RawPostDataException):
            request.body  # noqa: B018


def _caller(request: Any) -> Callable[[Any], Any]:
    return lambda function: (async_to_sync(function) if iscoroutinefunction(function) else function)(request)


def _describe(request: Any) -> Request:
    """Django has decoded some of what WSGI keeps as bytes."""
    scope, meta = getattr(request, "scope", {}), request.META
    target = _header_bytes(scope.get("raw_path") or meta.get("RAW_URI") or meta.get("REQUEST_URI", ""))
    root, routed = meta.get("SCRIPT_NAME", "").encode(), request.path_info.encode()
    sent = unquote_to_bytes(target_path(target))
    if sent.decode(errors="ignore").encode() != sent or (target and not routed.startswith(b"/")):
        routed = sent.removeprefix(root)  # It has changed bytes that are no UTF-8, or taken a whole URL for the path.
    parts = {"SCRIPT_NAME": root, "PATH_INFO": routed, "RAW_URI": target, "REQUEST_METHOD": request.method.encode(),
             "QUERY_STRING": _header_bytes(scope.get("query_string") or meta.get("QUERY_STRING", ""))}
    return _request(meta | {name: part.decode("latin-1") for name, part in parts.items()})


def _call_hook(request: Any, hook: Callable[..., Any], decision: Decision) -> _hook.Reply | None:
    if (response := _caller(request)(functools.partial(hook, decision))) is None:
        return None
    if hasattr(response, "render"):
        response = response.render()
    cookies = [("Set-Cookie", cookie.OutputString()) for cookie in response.cookies.values()]
    return _hook.reply(response.status_code, [*response.items(), *cookies], response.getvalue())


def _response(refusal: Refusal | None) -> Any:
    if refusal is None:
        return None
    response = HttpResponse(refusal.body, status=refusal.status)
    for name, value in refusal.headers:
        if name == "Set-Cookie":
            response.cookies.load(value)
        else:
            response[name] = value
    return response


def _finish(request: Any, checks: _Checks, response: Any) -> Any:
    visit = request.META.pop(MARK)
    visit.probe(visit.view_name, getattr(request, "session", None), _caller(request))
    refusal = visit.take_raised() or _response(visit.check_unless_checked(_caller(request)))
    if refusal and refusal is not response:
        refusal._resource_closers = response._resource_closers
        response = refusal
    for name, value in checks.headers():
        response[name] = value
    if not response.streaming:
        checks.refund(response.status_code)
    elif hasattr(request, "scope") or checks.owes_refund:
        size = body_bytes(request.method, response.status_code, response.get("Content-Length"))
        response.streaming_content = (_watched_async if response.is_async else _watched)(
            response.streaming_content, checks, response.status_code, size)
    if response.streaming or len(response.content) > LARGE_BYTES:
        # Other middleware may drop the response without closing it.
        response._resource_closers.append(weakref.finalize(response, checks.end, response.status_code))
    else:
        checks.end(response.status_code)
    return response


def _watched(chunks: Iterator[bytes], checks: _Checks, status: int, bytes_left: float) -> Iterator[bytes]:
    """Refunds before the last bytes, since a client that has them may leave at once. Under ASGI, Django does not close
    a response whose stream has raised."""
    try:
        for chunk in chunks:
            if (bytes_left := bytes_left - len(chunk)) <= 0:
                checks.refund(status)
            yield chunk
    except Exception:
        checks.refund(500)
        checks.end(500)
        raise
    checks.refund(status)


async def _watched_async(chunks: AsyncIterator[bytes], checks: _Checks, status: int, bytes_left: float
                         ) -> AsyncIterator[bytes]:
    try:
        async for chunk in chunks:
            if (bytes_left := bytes_left - len(chunk)) <= 0 and checks.owes_refund:
                await sync_to_async(checks.refund)(status)
            yield chunk
    except Exception:
        await sync_to_async(checks.refund)(500)
        await sync_to_async(checks.end)(500)
        raise
    if checks.owes_refund:
        await sync_to_async(checks.refund)(status)
