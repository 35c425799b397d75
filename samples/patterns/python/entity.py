"""A workflow for each entity: a user's cart takes the event "command", such as {"add": "hat"} or {"checkout": true}."""

from collections.abc import Generator
from typing import Any

from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext
from retries import RETRY


def buy(ctx: WorkflowActivityContext, items: list[str]) -> None:
    print("bought", items, "for", ctx.workflow_id)


def cart(ctx: DaprWorkflowContext, items: list[str] | None) -> Generator[Any, Any]:
    items = items or []
    command = yield ctx.wait_for_external_event("command")
    if "add" in command:
        ctx.continue_as_new([*items, command["add"]], save_events=True)
    else:
        yield ctx.call_activity(buy, input=items, retry_policy=RETRY)
