"""Rate limiting for Flask, with one check for each request.

    limiter = Limiter(app, nodes=["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])

    @app.post("/export")
    @limiter.limit(cost=10)
    def export(): ...
"""

import functools
import inspect
import weakref
from collections.abc import Callable, Iterable, Sequence
from typing import Any
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

import flask
from werkzeug.exceptions import HTTPException, default_exceptions

from . import _hook
from ._decision import Decision
from ._gate import Refusal
from ._layout import name_of, warn_once
from ._route import EXEMPT, Identity, Route, declaration
from ._views import Visit, declare, declared, handler_of
from .wsgi import _Middleware, _request, _Response

__all__ = ["Limiter"]


class Limiter:
    """Checks each request after all `before_request` functions. A refusal is an `HTTPException`, for error handlers.

    The options are those of `headroom.wsgi.RateLimitMiddleware`, and `app.config["HEADROOM"]` may have more. `identify`
    and `cost` take no argument: they read `flask.request` and `flask.g`. `on_refusal` takes only the decision, and
    returns what a view would, which passes no error handler."""

    def __init__(self, app: flask.Flask | None = None, **options: Any) -> None:
        self._options, self._mark = options, f"_headroom_{id(self)}"
        self._decorated: weakref.WeakSet[Callable[..., Any]] = weakref.WeakSet()
        """The functions inside the declarations' wrappers."""
        if app is not None:
            self.init_app(app)

    def init_app(self, app: flask.Flask) -> None:
        shared = _Middleware[WSGIApplication](app.wsgi_app, **self._options | app.config.get("HEADROOM", {}))
        dispatch: Callable[..., Any] = app.dispatch_request
        process: Callable[..., flask.Response] = app.process_response

        def wsgi_app(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
            response = _Response(shared, environ, start_response, _call_hook)
            environ[self._mark] = Visit(response, lambda: _request(flask.request.environ))
            return response.run(shared.app)

        # From version 3.2 on, Flask passes its context as the first argument of these methods.
        def dispatch_request(*args: Any, **kwargs: Any) -> Any:
            if visit := self._visit():
                self._warn_if_declared_above_route(app)
                visit.is_preflight = _is_automatic_options()
                _raise(visit.dispatch(*self._declarations(app), _call))
            return dispatch(*args, **kwargs)

        def process_response(*args: Any, **kwargs: Any) -> flask.Response:
            *context, response = *args, *(kwargs[name] for name in ("ctx", "response") if name in kwargs)
            return process(*context, self._finish(app, context, response))

        # Hooks would run in the order of their registration, maybe before authentication or the start of a span.
        vars(app).update(wsgi_app=wsgi_app, dispatch_request=dispatch_request, process_response=process_response)

    def limit[T](self, *, cost: int | Callable[[], int] | None = None, limits: Sequence[str] | None = None,
                 identify: Identity | Callable[[], Identity | None] | None = None) -> Callable[[T], T]:
        """Declares the cost, limits and further attributes of a view, a view's class or method, or a blueprint. On a
        view it goes below the decorators of routing and authentication."""
        return functools.partial(self._declare, declaration(cost, limits, identify))

    def exempt[T](self, target: T) -> T:
        """Leaves the requests of a view, a view's class or method, or a blueprint unchecked."""
        return self._declare(EXEMPT, target)

    def _declare[T](self, route: Route, target: T) -> T:
        def wrap(view: Callable[..., Any]) -> Callable[..., Any]:
            @functools.wraps(view)
            def checked(*args: Any, **kwargs: Any) -> Any:
                if visit := self._visit():
                    _raise(visit.reach(route, view, _call))
                return flask.current_app.ensure_sync(view)(*args, **kwargs)

            if inspect.isfunction(view):
                self._decorated.add(view)
            return checked

        return declare(self._mark, route, target, None if isinstance(target, flask.Blueprint | type) else wrap)

    def _warn_if_declared_above_route(self, app: flask.Flask) -> None:
        """The route then has the function without its wrapper. That is no mistake if another route has the wrapper."""
        view = app.view_functions.get(flask.request.endpoint or "")
        if not inspect.isfunction(view) or view not in self._decorated:
            return
        self._decorated.discard(view)
        wrappers = [other for other in app.view_functions.values() if other is not view]
        if not any(inspect.unwrap(wrapper) is inspect.unwrap(view) for wrapper in wrappers):
            warn_once(f"the declaration on {name_of(view)} is ignored. Put it below the decorator of the route")

    def _finish(self, app: flask.Flask, context: list[Any], response: flask.Response) -> flask.Response:
        if not (visit := self._visit()):
            return response
        visit.probe(f"the view {flask.request.endpoint}", flask.session, _call)
        if not (refusal := visit.check_unless_checked(_call)):
            return response
        response.close()
        handle: Callable[..., Any] = app.handle_http_exception
        return app.make_response(handle(*context, _exception(refusal)))

    def _visit(self) -> Visit | None:
        return flask.request.environ.get(self._mark) if flask.has_request_context() else None

    def _declarations(self, app: flask.Flask) -> tuple[list[Route], list[Route]]:
        view = app.view_functions.get(flask.request.endpoint or "")
        view_class = getattr(view, "view_class", None)
        methods = getattr(view_class, "dispatch_request", None), handler_of(view_class, flask.request.method)
        blueprints = map(app.blueprints.get, reversed(flask.request.blueprints))
        return declared(self._mark, *blueprints, view_class), declared(self._mark, view, *methods)


def _is_automatic_options() -> bool:
    return flask.request.method == "OPTIONS" and getattr(flask.request.url_rule, "provide_automatic_options", False)


def _call(function: Callable[[], Any]) -> Any:
    return flask.current_app.ensure_sync(function)()


def _call_hook(hook: Callable[..., Any], decision: Decision) -> _hook.Reply | None:
    result = _call(functools.partial(hook, decision))
    response = None if result is None else flask.current_app.make_response(result)
    return _hook.read_wsgi(response, flask.request.environ, None)


def _exception(refusal: Refusal) -> HTTPException:
    """Flask gives an exception without a code to no error handler."""
    error = HTTPException() if refusal.is_from_hook else default_exceptions[refusal.status]()
    error.response = flask.Response(refusal.body, refusal.status, refusal.headers)
    return error


def _raise(refusal: Refusal | None) -> None:
    if refusal:
        raise _exception(refusal)
