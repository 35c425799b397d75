"""An actor whose total the SDK caches. See reset_test.go."""

import os
from contextlib import asynccontextmanager

import uvicorn
from dapr.actor import Actor, ActorInterface, actormethod
from dapr.ext.fastapi import DaprActor
from fastapi import FastAPI


class TillInterface(ActorInterface):
    @actormethod(name="book")
    async def book(self) -> int: ...


class Till(Actor, TillInterface):
    async def book(self):
        _, total = await self._state_manager.try_get_state("total")
        total = (total or 0) + 1
        await self._state_manager.set_state("total", total)
        return total


@asynccontextmanager
async def lifespan(_):
    await actors.register_actor(Till)
    yield


app = FastAPI(lifespan=lifespan)
actors = DaprActor(app)
uvicorn.run(app, port=int(os.environ["APP_PORT"]))
