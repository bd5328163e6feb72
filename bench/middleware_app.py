"""The applications of middleware.py: one FastAPI route, with each limiter. Each has a limit per API key."""
import os

import slowapi
import slowapi.middleware
from fastapi import FastAPI, Request, Response
from headroom.asgi import RateLimitMiddleware

RATE = "1000000/hour"


async def item(request: Request, response: Response, number: int) -> dict[str, int]:
    return {"number": number}


def api_key(request: Request) -> str:
    return request.headers["x-api-key"]


def bare() -> FastAPI:
    app = FastAPI()
    app.get("/items/{number}")(item)
    return app


def headroom() -> FastAPI:
    app = bare()
    app.add_middleware(RateLimitMiddleware, nodes=os.environ["NODES"], fail="raise")
    return app


def slowapi_middleware() -> FastAPI:
    app = bare()
    app.state.limiter = slowapi.Limiter(api_key, default_limits=[RATE], storage_uri=os.environ["REDIS"],
                                        headers_enabled=True)
    app.add_middleware(slowapi.middleware.SlowAPIASGIMiddleware)
    return app


def slowapi_decorator() -> FastAPI:
    """Its cheapest form: one call to Redis, and no headers."""
    app = FastAPI()
    app.state.limiter = slowapi.Limiter(api_key, storage_uri=os.environ["REDIS"])
    app.get("/items/{number}")(app.state.limiter.limit(RATE)(item))
    return app
