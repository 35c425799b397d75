"""A workflow that charges at the till. Its error has only the status of that call."""

import signal
from collections.abc import Generator
from typing import Any

from dapr.clients import DaprClient
from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext, WorkflowRuntime
from opentelemetry import propagate

runtime = WorkflowRuntime()


def trace_headers() -> dict[str, str]:
    headers: dict[str, str] = {}
    propagate.inject(headers)
    return headers


@runtime.activity(name="charge")
def charge(ctx: WorkflowActivityContext) -> None:
    print(f"the kiosk charges {ctx.workflow_id}", flush=True)
    with DaprClient(headers_callback=trace_headers) as client:
        client.invoke_method("till", "charges", "", http_verb="POST")


@runtime.workflow(name="sale")
def sale(ctx: DaprWorkflowContext) -> Generator[Any, Any]:
    yield ctx.call_activity(charge)


runtime.start()
signal.pause()
