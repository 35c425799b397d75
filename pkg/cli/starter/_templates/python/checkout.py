"""The workflow of an order, and its activities."""

from collections.abc import Generator
from datetime import timedelta
from typing import Any

from dapr.clients import DaprClient
from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext, WorkflowRuntime
from dapr.ext.workflow.logger import LoggerOptions

from models import NewOrder, Sale
from tracing import trace_headers

APPROVAL_LIMIT = 1000
ONLY_WARNINGS = LoggerOptions(log_level="WARNING")

dapr = DaprClient(headers_callback=trace_headers)
runtime = WorkflowRuntime(logger_options=ONLY_WARNINGS)


# A workflow's code is replayed after each step, so all I/O belongs in activities.
@runtime.workflow(name="Checkout")
def checkout(ctx: DaprWorkflowContext, order: NewOrder) -> Generator[Any, Any, str]:
    if order.total > APPROVAL_LIMIT:
        if not ctx.is_replaying:
            print(f"Order {order.id} needs an approval")
        try:
            yield ctx.wait_for_external_event("approval", timeout=timedelta(days=3))
        except TimeoutError:
            return "expired"

    sale = Sale(order_id=order.id, item=order.item, total=order.total)
    yield ctx.call_activity(charge, input=sale)
    yield ctx.call_activity(announce, input=sale)
    return "paid"


# An activity can run twice, so the order's ID is the key of its charge. config.yaml sets the retries.
@runtime.activity(name="Charge")
def charge(ctx: WorkflowActivityContext, sale: Sale) -> None:
    path = f"charges/{sale.order_id}"
    dapr.invoke_method("billing", path, sale.model_dump_json(), "application/json", http_verb="PUT")


@runtime.activity(name="Announce")
def announce(ctx: WorkflowActivityContext, sale: Sale) -> None:
    dapr.publish_event("pubsub", "sales", sale.model_dump_json(), data_content_type="application/json")
