"""Approval with a deadline: waits up to three days for the event "decision", such as {"approved": true}."""

from collections.abc import Generator
from datetime import timedelta
from typing import Any

from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext


def notify(ctx: WorkflowActivityContext, request: str) -> None:
    print("please review", request, "in the instance", ctx.workflow_id)


def review(ctx: DaprWorkflowContext, request: str) -> Generator[Any, Any, str]:
    yield ctx.call_activity(notify, input=request)
    try:
        decision = yield ctx.wait_for_external_event("decision", timeout=timedelta(days=3))
    except TimeoutError:
        return "expired"
    return "approved" if decision["approved"] is True else "rejected"
