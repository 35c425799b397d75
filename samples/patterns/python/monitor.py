"""Monitor: checks every ten minutes whether a key has a value in the state store, up to a number of checks."""

from collections.abc import Generator
from datetime import timedelta
from typing import Any, TypedDict

from dapr.clients import DaprClient
from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext
from retries import RETRY


class Watch(TypedDict):
    key: str
    checks: int


def check(ctx: WorkflowActivityContext, key: str) -> bool:
    with DaprClient() as client:
        return bool(client.get_state("statestore", key).data)


def watch(ctx: DaprWorkflowContext, state: Watch) -> Generator[Any, Any, str | None]:
    if (yield ctx.call_activity(check, input=state["key"], retry_policy=RETRY)):
        return "found"
    if state["checks"] <= 1:
        return "missing"
    yield ctx.create_timer(timedelta(minutes=10))
    ctx.continue_as_new({**state, "checks": state["checks"] - 1}, save_events=True)
