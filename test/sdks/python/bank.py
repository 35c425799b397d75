"""The patterns of the guide. The arguments name the activities, which call BANK. See bank_test.go."""

import os
import sys
import threading
from collections.abc import Generator
from contextlib import suppress
from datetime import timedelta
from typing import Any
from urllib.request import urlopen

from dapr.ext.workflow import DaprWorkflowContext, RetryPolicy, TaskFailedError, WorkflowRuntime, when_all, when_any

Steps = Generator[Any, Any]
PAUSE = timedelta(milliseconds=10)
RETRY = RetryPolicy(max_number_of_attempts=2, first_retry_interval=PAUSE)


def step(ctx: DaprWorkflowContext, name: str, item: str = "x", policy: RetryPolicy | None = None) -> Any:
    return ctx.call_activity(name, input=f"{ctx.instance_id}/{name}/{item}", retry_policy=policy)


def child(ctx: DaprWorkflowContext, name: str, item: str) -> Any:
    return ctx.call_child_workflow(name, input=item, instance_id=f"{ctx.instance_id}-{item}")


def deliver(ctx: DaprWorkflowContext, _: str) -> Steps:
    yield step(ctx, "send", policy=RETRY)


def quote(ctx: DaprWorkflowContext, _: str) -> Steps:
    yield when_all([step(ctx, "price", item) for item in "abc"])


def batch(ctx: DaprWorkflowContext, _: str) -> Steps:
    for item in "ab":
        with suppress(TaskFailedError):
            yield child(ctx, "order", item)


def rollout(ctx: DaprWorkflowContext, _: str) -> Steps:
    yield when_all([child(ctx, "deploy", item) for item in "ab"])


def review(ctx: DaprWorkflowContext, _: str) -> Steps:
    yield step(ctx, "notify")
    yield ctx.wait_for_external_event("event", timeout=timedelta(days=1))
    yield step(ctx, "charge")


def order(ctx: DaprWorkflowContext, _: str) -> Steps:
    compensations = []
    try:
        for name, compensation in [("reserve", "release"), ("charge", "refund"), ("ship", "recall")]:
            compensations.append(compensation)
            yield step(ctx, name)
    except TaskFailedError:
        for compensation in reversed(compensations):
            yield step(ctx, compensation, policy=RETRY)
        raise


def settle(ctx: DaprWorkflowContext, _: str) -> Steps:
    step(ctx, "notify")
    price = step(ctx, "price")
    yield ctx.wait_for_external_event("event", timeout=timedelta(days=1))
    yield step(ctx, "charge")
    yield price


def hurry(ctx: DaprWorkflowContext, _: str) -> Steps:
    charge = step(ctx, "charge")
    if (yield when_any([charge, ctx.wait_for_external_event("event")])) is charge:
        charge.get_result()
    else:
        yield step(ctx, "release")
        yield step(ctx, "notify")


def watch(ctx: DaprWorkflowContext, state: str) -> Steps:
    yield step(ctx, "check", state, RETRY)
    if state != "last":
        yield ctx.create_timer(PAUSE)
        ctx.continue_as_new("last", save_events=True)


def cart(ctx: DaprWorkflowContext, item: str = "") -> Steps:
    command = yield ctx.wait_for_external_event("event")
    if command == "checkout":
        yield step(ctx, "buy", item, RETRY)
    else:
        ctx.continue_as_new(command, save_events=True)


def reindex(ctx: DaprWorkflowContext, _: str = "") -> Steps:
    version = yield ctx.wait_for_external_event("event")
    with suppress(TimeoutError):
        while True:
            version = yield ctx.wait_for_external_event("event", timeout=PAUSE)
    yield step(ctx, "index", version, RETRY)


def deploy(ctx: DaprWorkflowContext, _: str) -> Steps:
    yield step(ctx, "install", policy=RETRY)
    yield ctx.create_timer(PAUSE)
    yield step(ctx, "verify")


runtime = WorkflowRuntime()
for workflow in deliver, quote, batch, rollout, review, order, settle, hurry, watch, cart, reindex, deploy:
    runtime.register_workflow(workflow)
for activity in sys.argv[1:]:
    runtime.register_activity(lambda _, key: urlopen(os.environ["BANK"] + key).read().decode(), name=activity)
runtime.start()
threading.Event().wait()
