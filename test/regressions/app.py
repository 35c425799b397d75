"""A shop that submits the orders of FLOWS, handles them, and writes what happens into NOTES. app.mjs is its twin.

scenario_test.go describes a flow, and outcome_test.go the notes.
"""

import asyncio
import contextlib
import json
import os
import zlib
from collections.abc import Generator
from datetime import timedelta
from typing import Any

import aiohttp
import uvicorn
from dapr.actor import Actor, ActorId, ActorInterface, ActorProxy, Remindable, actormethod
from dapr.aio.clients import DaprClient
from dapr.clients import DropFailurePolicy, Job
from dapr.clients.grpc._request import TransactionalStateOperation
from dapr.ext.fastapi import DaprActor, DaprApp
from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext, WorkflowRuntime, when_all
from dapr.ext.workflow.aio import DaprWorkflowClient
from fastapi import FastAPI, Request
from google.protobuf import any_pb2

Order = dict[str, Any]  # a flow, with the "id" and the "step" of one order
Workflow = Generator[Any, Any, Any]

SIDECAR = f"http://127.0.0.1:{os.environ['DAPR_HTTP_PORT']}/v1.0"
NOTES = os.open(os.environ["NOTES"], os.O_APPEND | os.O_WRONLY)

loop = asyncio.new_event_loop()
asyncio.set_event_loop(loop)
client = DaprClient()
workflows = DaprWorkflowClient()
worker = WorkflowRuntime(maximum_thread_pool_workers=64)
app = FastAPI()
subscriber = DaprApp(app)


def note(order: Order, kind: str, *details: object) -> None:
    os.write(NOTES, f"{order['id']} {kind} {' '.join(map(json.dumps, details))}\n".encode())


async def operate(order: Order, key: str) -> object:
    data = key.ljust(order["bytes"], "x")
    seconds = order["latencyMs"] / 1000
    match order["operation"]:
        case "sleep":
            return await asyncio.sleep(seconds, key)
        case "send":
            path = f"/{order['id']}/{key}/{seconds}s"
            return (await client.invoke_binding("service", "post", data, {"path": path})).text()
        case "query":
            sql = f"select '{key}' from pg_sleep({seconds})"
            return (await client.invoke_binding("reports", "query", "", {"sql": sql})).text()
        case "save":
            await client.save_state("store", key, data)
        case "transact":
            writes = [TransactionalStateOperation(key=k, data=data) for k in (key, key + "-copy")]
            await client.execute_state_transaction("store", writes)
    return zlib.crc32((await client.get_state("store", key)).text().encode())


@app.post("/handle")
async def handle(order: Order) -> list[object]:
    keys = [f"{order['id']}-{order['step']}-{i}" for i in range(order["width"])]
    results = await asyncio.gather(*(operate(order, key) for key in keys))
    note(order, "handled", order["step"], results)
    if order["declines"]:
        raise ValueError("the card is declined")
    return results


async def on_order(event: dict[str, Any]) -> None:
    await handle(event["data"])


subscriber.subscribe("broker", "orders")(on_order)
subscriber.subscribe("broker", "risky", dead_letter_topic="dead")(on_order)


@subscriber.subscribe("broker", "dead")
async def on_dead_letter(event: dict[str, Any]) -> None:
    note(event["data"], "dead")


@app.post("/job/{name}")
async def on_job(request: Request) -> None:
    await handle(await request.json())


class CartInterface(ActorInterface):
    @actormethod(name="add")
    async def add(self, order: Order) -> object: ...

    @actormethod(name="remind")
    async def remind(self, order: Order) -> None: ...


class Cart(Actor, CartInterface, Remindable):
    async def add(self, order: Order) -> object:
        results = await handle(order)
        await self._state_manager.set_state(order["id"], results)
        return results

    async def remind(self, order: Order) -> None:
        await self.register_reminder(order["id"], json.dumps(order).encode(), timedelta(seconds=1), timedelta(hours=1))

    async def receive_reminder(
        self, name: str, state: bytes, due_time: timedelta, period: timedelta, ttl: timedelta | None = None
    ) -> None:
        await self.add(json.loads(state))


def step(_: WorkflowActivityContext, order: Order) -> object:
    return asyncio.run_coroutine_threadsafe(handle(order), loop).result()


def steps(order: Order) -> list[Order]:
    return [{**order, "step": order["step"] + i, "steps": 1} for i in range(order["steps"])]


def chain(ctx: DaprWorkflowContext, order: Order) -> Workflow:
    results = []
    for part in steps(order):
        results.append((yield ctx.call_activity(step, input=part)))
    return results


def fanout(ctx: DaprWorkflowContext, order: Order) -> Workflow:
    return (yield when_all([ctx.call_activity(step, input=part) for part in steps(order)]))


def children(ctx: DaprWorkflowContext, order: Order) -> Workflow:
    return (yield when_all([ctx.call_child_workflow(chain, input=part) for part in steps(order)]))


def saga(ctx: DaprWorkflowContext, order: Order) -> Workflow:
    try:
        yield ctx.call_activity(step, input={**order, "step": -1, "declines": True})
    except Exception as error:
        if "declined" not in str(error):
            raise
        return (yield from chain(ctx, order))


def approval(ctx: DaprWorkflowContext, order: Order) -> Workflow:
    yield ctx.wait_for_external_event("approved", timeout=timedelta(hours=1))
    return (yield from chain(ctx, order))


def entity(ctx: DaprWorkflowContext, results: Any) -> Workflow:
    order = yield ctx.wait_for_external_event("item")
    results = [*(results or []), (yield ctx.call_activity(step, input=order))]
    if len(results) == order["steps"]:
        return results
    ctx.continue_as_new(results, save_events=True)


def poll(ctx: DaprWorkflowContext, _: Any) -> Workflow:
    items = [(yield ctx.wait_for_external_event("item"))]
    yield ctx.create_timer(timedelta(seconds=2))
    with contextlib.suppress(TimeoutError):
        while True:
            items.append((yield ctx.wait_for_external_event("item", timeout=timedelta(0))))
    best = max(item["bids"][item["step"]] for item in items)
    yield ctx.call_activity(step, input={**items[0], "step": 0, "best": best})
    return [best]


SHAPES = {shape.__name__: shape for shape in (chain, fanout, children, saga, approval, entity, poll)}


async def submit(order: Order) -> object:
    name, via = order["id"], order["via"]
    padded = json.dumps({**order, "padding": "x" * order["bytes"]})
    match via:
        case "direct":
            return await handle(order)
        case "invoke":
            return (await client.invoke_method("shop", "handle", padded, "application/json", http_verb="POST")).text()
        case "actor" | "reminder":
            cart = ActorProxy.create("Cart", ActorId(name[:-1]), CartInterface)  # ten orders share an actor
            return (
                await cart.invoke_method("add" if via == "actor" else "remind", json.dumps(order).encode())
            ).decode()
        case "topic":
            topic = "risky" if order["declines"] else "orders"
            await client.publish_event("broker", topic, padded, data_content_type="application/json")
        case "job":
            data = any_pb2.Any(value=json.dumps(order).encode())  # ty: ignore[missing-attribute]
            policy = DropFailurePolicy() if order["declines"] else None
            await client.schedule_job(Job(name, due_time="1s", data=data, failure_policy=policy))
        case "entity" | "poll":
            url = f"{SIDECAR}/workflows/dapr/{name}/raiseEvent/item/orStart/{via}"  # the SDK has no method for this
            for i in range(order["steps"]):
                async with aiohttp.request("POST", url, json={**order, "step": i}) as response:
                    if not response.ok:
                        raise RuntimeError(await response.text())
        case _:
            await workflows.schedule_new_workflow(via, input=order, instance_id=name)
            if via == "approval":
                await workflows.raise_workflow_event(name, "approved")
    return None


async def output(order: Order) -> object:
    state = await workflows.wait_for_workflow_completion(order["id"])
    results = json.loads(state.serialized_output or "null") if state else None
    wrong_bid = order["via"] == "poll" and results != [max(order["bids"])]
    if not results or wrong_bid:
        raise RuntimeError(f"the workflow has ended with {results}: {state and state.failure_details}")
    return results


async def follow(order: Order, submission: asyncio.Task[object]) -> None:
    try:
        response = await submission
        note(order, "returned", await output(order) if order["via"] in SHAPES else response)
    except Exception as error:
        note(order, "error", str(error))


async def submit_in_turn(order: Order, n: int) -> object:
    await asyncio.sleep((order["startMs"] + n // order["wave"] * order["gapMs"]) / 1000)
    return await submit(order)


async def serve(tasks: asyncio.TaskGroup) -> None:
    await DaprActor(app).register_actor(Cart)
    config = uvicorn.Config(app, port=int(os.environ["APP_PORT"]), log_level="critical", timeout_keep_alive=600)
    tasks.create_task(uvicorn.Server(config).serve())
    worker.register_activity(step)
    for shape in SHAPES.values():
        worker.register_workflow(shape)
    await asyncio.to_thread(worker.start)
    while True:
        async with aiohttp.request("GET", SIDECAR + "/healthz") as response:
            if response.ok:
                return
        await asyncio.sleep(0.1)


async def main() -> None:
    backlog = os.environ["BACKLOG"] == "true"
    async with asyncio.TaskGroup() as tasks:
        if not backlog:
            await serve(tasks)
        print("submitting orders")
        submissions = []
        for i, flow in enumerate(json.loads(os.environ["FLOWS"])):
            for n in range(flow["count"]):
                order = {**flow, "id": f"{i}-{n}", "step": 0}
                submissions.append(loop.create_task(submit_in_turn(order, n)))
                tasks.create_task(follow(order, submissions[-1]))
        if backlog:
            await asyncio.wait(submissions)
            await serve(tasks)


loop.run_until_complete(main())
