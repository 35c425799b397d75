"""Saga: if a step of an order fails, compensates that step and the earlier ones in reverse order."""

from collections.abc import Generator
from typing import Any

from dapr.ext.workflow import DaprWorkflowContext, TaskFailedError, WorkflowActivityContext
from retries import RETRY


def reserve(ctx: WorkflowActivityContext, order_id: str) -> None:
    print("reserved", order_id)


def release(ctx: WorkflowActivityContext, order_id: str) -> None:
    print("released", order_id)


def charge(ctx: WorkflowActivityContext, order_id: str) -> None:
    print("charged", order_id)


def refund(ctx: WorkflowActivityContext, order_id: str) -> None:
    print("refunded", order_id)


def ship(ctx: WorkflowActivityContext, order_id: str) -> None:
    print("shipped", order_id)


def recall(ctx: WorkflowActivityContext, order_id: str) -> None:
    print("recalled", order_id)


STEPS = [(reserve, release), (charge, refund), (ship, recall)]


def order(ctx: DaprWorkflowContext, order_id: str) -> Generator[Any, Any, str]:
    compensations = []
    try:
        for step, compensation in STEPS:
            compensations.append(compensation)
            yield ctx.call_activity(step, input=order_id)
    except TaskFailedError:
        for compensation in reversed(compensations):
            yield ctx.call_activity(compensation, input=order_id, retry_policy=RETRY)
        raise
    return "shipped"
