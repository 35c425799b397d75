"""Takes orders, and runs a workflow for each."""

import json
import os
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import grpc
import uvicorn
from dapr.ext.workflow import DaprWorkflowClient, WorkflowStatus
from fastapi import FastAPI, HTTPException

from access import require_sidecar
from checkout import ONLY_WARNINGS, checkout, runtime
from models import NewOrder
from tracing import continue_trace

ENDED = (WorkflowStatus.COMPLETED, WorkflowStatus.FAILED, WorkflowStatus.TERMINATED)


@asynccontextmanager
async def run_workflows(app: FastAPI) -> AsyncGenerator[None]:
    runtime.start()
    yield
    runtime.shutdown()


workflows = DaprWorkflowClient(logger_options=ONLY_WARNINGS)
app = FastAPI(lifespan=run_workflows)
app.middleware("http")(continue_trace)
app.middleware("http")(require_sidecar)


# The caller chooses the ID, so a repeated request charges once. The check also covers a late or changed one.
@app.post("/orders", status_code=202)
def place_order(order: NewOrder) -> dict[str, str]:
    if workflows.get_workflow_state(order.id):
        return {"id": order.id, "note": "This order exists already. Give a new order another id."}
    try:
        workflows.schedule_new_workflow(checkout, input=order, instance_id=order.id)
    except grpc.RpcError as error:
        # A simultaneous request may have started the order.
        if not isinstance(error, grpc.Call) or error.code() != grpc.StatusCode.ALREADY_EXISTS:
            raise
    return {"id": order.id}


@app.get("/orders/{order_id}")
def get_order(order_id: str) -> dict[str, str | None]:
    state = workflows.get_workflow_state(order_id)
    if state is None:
        raise HTTPException(404, "No order has this ID.")
    return {"status": state.runtime_status.name, "result": json.loads(state.serialized_output or "null")}


@app.post("/orders/{order_id}/approve", status_code=202)
def approve_order(order_id: str) -> dict[str, str]:
    state = workflows.get_workflow_state(order_id)
    if state is None or state.runtime_status in ENDED:
        raise HTTPException(404, "No open order has this ID.")
    workflows.raise_workflow_event(order_id, "approval", data=True)
    return {"id": order_id}


@app.get("/healthz")
async def check_health() -> None:
    pass


if __name__ == "__main__":
    host = os.environ.get("APP_HOST", "127.0.0.1")
    uvicorn.run(app, host=host, port=int(os.environ["APP_PORT"]), log_level="warning")
