"""Workflows that fail in their own code, in an activity, in a child and in a call of the sidecar."""

import signal
from collections.abc import Generator
from datetime import timedelta
from typing import Any

from dapr.clients import DaprClient
from dapr.ext.workflow import DaprWorkflowContext, RetryPolicy, WorkflowActivityContext, WorkflowRuntime

Steps = Generator[Any, Any]
runtime = WorkflowRuntime()
prices: dict[str, int] = {}


@runtime.activity(name="price")
def price(ctx: WorkflowActivityContext) -> int:
    return prices["hat"]


@runtime.activity(name="save")
def save(ctx: WorkflowActivityContext) -> None:
    with DaprClient() as client:
        client.save_state("archive", "key", "value")


@runtime.workflow(name="call")
def call(ctx: DaprWorkflowContext, activity: str) -> Steps:
    yield ctx.call_activity(activity)


@runtime.workflow(name="stall")
def stall(ctx: DaprWorkflowContext, activity: str) -> Steps:
    yield ctx.call_activity(activity)


@runtime.workflow(name="parent")
def parent(ctx: DaprWorkflowContext, activity: str) -> Steps:
    yield ctx.call_child_workflow("call", input=activity, instance_id="child")


@runtime.workflow(name="persist")
def persist(ctx: DaprWorkflowContext, activity: str) -> Steps:
    # The second pause takes an hour.
    policy = RetryPolicy(first_retry_interval=timedelta(seconds=1), backoff_coefficient=3600, max_number_of_attempts=9)
    yield ctx.call_activity(activity, retry_policy=policy)


@runtime.workflow(name="forgive")
def forgive(ctx: DaprWorkflowContext, activity: str) -> Steps:
    try:
        yield ctx.call_activity(activity)
    except Exception:
        ctx.set_custom_status("needs a price")
        yield ctx.wait_for_external_event("price")


@runtime.workflow(name="typo")
def typo(ctx: DaprWorkflowContext, key: str) -> int:
    return prices[key]


runtime.start()
signal.pause()
