"""Child workflows: runs the saga for each order, and returns the IDs of the orders that failed."""

from collections.abc import Generator
from typing import Any

from dapr.ext.workflow import DaprWorkflowContext, TaskFailedError
from saga import order


def batch(ctx: DaprWorkflowContext, ids: list[str]) -> Generator[Any, Any, list[str]]:
    failed = []
    for order_id in ids:
        try:
            yield ctx.call_child_workflow(order, input=order_id, instance_id=f"{ctx.instance_id}-{order_id}")
        except TaskFailedError:
            failed.append(order_id)
    return failed
