"""The adapter's servers that can declare routes: Flask, Django on both kinds of server, and FastAPI."""
import functools

import servers

urlpatterns = []


def user_of(request):
    return None if request.headers.get("x-test") == "401" else request.headers["x-api-key"]


def flask_server(given, client_options):
    import flask
    from headroom.flask import Limiter

    def authenticated(view):
        @functools.wraps(view)
        def check():
            flask.g.user = user_of(flask.request) or flask.abort(401)
            return view()
        return check

    app = flask.Flask(__name__)
    limiter = Limiter(app, **servers.instances(given, client_options, None)[0])
    if "route" in given:
        declare = limiter.limit(**given["route"], identify=lambda: {"account": flask.g.user})
        app.get("/declared", endpoint="declared")(authenticated(declare(servers.flask_view)))
        app.get("/exempt", endpoint="exempt")(limiter.exempt(servers.flask_view))
        app.get("/")(servers.flask_view)
    else:
        app.register_error_handler(404, servers.flask_view)
    servers.on_gunicorn(app)


def django_server(given, client_options, is_async=False):
    from django import http, urls
    from django.conf import settings
    from django.core import asgi, wsgi
    from django.views.decorators.http import require_GET
    from headroom.django import exempt, limit

    def view(request):
        body, status = servers.outcome(request)
        hold = servers.hold_async if is_async else servers.hold
        return http.HttpResponse(body, status=status) if body else http.StreamingHttpResponse(hold())

    def authenticated(view):
        @functools.wraps(view)
        def check(request):
            request.user = user_of(request)
            return view(request) if request.user else http.HttpResponse(status=401)
        return check

    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], MIDDLEWARE=["headroom.django.RateLimitMiddleware"],
                       HEADROOM=servers.instances(given, client_options, None)[0])
    if "route" in given:
        declare = limit(**given["route"], identify=lambda request: {"account": request.user})
        urlpatterns.append(urls.path("declared", require_GET(authenticated(declare(view)))))
        urlpatterns.append(urls.path("exempt", exempt(view)))
    urlpatterns.append(urls.re_path("^$" if "route" in given else "", view))
    if is_async:
        servers.on_uvicorn(asgi.get_asgi_application())
    else:
        servers.on_gunicorn(wsgi.get_wsgi_application())


def fastapi_server(given, client_options):
    from typing import Annotated

    from fastapi import Depends, FastAPI, HTTPException, Request
    from headroom.fastapi import Limiter

    def authenticate(request: Request):
        if user := user_of(request):
            return user
        raise HTTPException(401)

    def identify(user: Annotated[str, Depends(authenticate)]):
        return {"account": user}

    async def view(request: Request):
        return await servers.starlette_view(request)

    app, limiter = FastAPI(), Limiter(**servers.instances(given, client_options, None)[0])
    app.add_middleware(limiter.middleware)
    if "route" in given:
        app.get("/declared", dependencies=[Depends(limiter.limit(**given["route"], identify=identify))])(view)
        app.get("/exempt", dependencies=[Depends(limiter.exempt)])(view)
    app.api_route("/" if "route" in given else "/{rest:path}", methods=["GET", "HEAD", "POST", "DELETE"])(view)
    app.router.add_websocket_route("/{rest:path}", servers.accept)
    servers.on_uvicorn(app)


SERVERS = {"flask": flask_server, "django": django_server, "fastapi": fastapi_server,
           "django-asgi": functools.partial(django_server, is_async=True)}
