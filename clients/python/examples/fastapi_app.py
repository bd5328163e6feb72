"""A rate-limited FastAPI application. In this folder:

    headroomd --dev --limits limits.yaml &
    uvicorn fastapi_app:app
    curl -i localhost:8000/items/1 -H 'X-Api-Key: k1'
"""

import asyncio
import os
from collections.abc import AsyncIterator

from fastapi import Depends, FastAPI, Header, HTTPException, WebSocket
from fastapi.responses import StreamingResponse

import headroom
from headroom.fastapi import Limiter

client = headroom.AsyncClient(os.environ.get("HEADROOM_NODES", "127.0.0.1:7400"))
limiter = Limiter(nodes=client, report=True)
app = FastAPI()
app.add_middleware(limiter.middleware)


@app.get("/health", dependencies=[Depends(limiter.exempt)])
async def health() -> str:
    return "ok"


@app.get("/items/{number}")
async def item(number: int) -> dict[str, int]:
    return {"number": number}


@app.post("/login")
async def login() -> None:
    """The middleware reports each 401, and the limit's penalty blocks the address after three."""
    raise HTTPException(401, "wrong password")


@app.post("/summaries")
async def summarize(text: str, x_api_key: str = Header()) -> str:
    """The cost is known only after the work. The middleware's check has already charged 1."""
    words = text.split()
    if len(words) > 1:
        await client.charge({"api_key": x_api_key, "path": "/summaries"}, cost=len(words) - 1, limits=["words"])
    return " ".join(words[:3])


@app.get("/live/ticks")
async def ticks() -> StreamingResponse:
    """Holds one of the key's slots until the client hangs up."""
    async def count() -> AsyncIterator[str]:
        while True:
            yield "tick\n"
            await asyncio.sleep(0.1)

    return StreamingResponse(count(), media_type="text/plain")


@app.websocket("/live/echo")
async def echo(websocket: WebSocket) -> None:
    await websocket.accept()
    async for text in websocket.iter_text():
        await websocket.send_text(text)
