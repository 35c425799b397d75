"""Debouncing: indexes the last version of a document, once the event "changed" has not arrived for five minutes."""

from collections.abc import Generator
from datetime import timedelta
from typing import Any

from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext
from retries import RETRY


def index(ctx: WorkflowActivityContext, version: int) -> None:
    print("indexed the version", version, "of", ctx.workflow_id)


def reindex(ctx: DaprWorkflowContext, _: None) -> Generator[Any, Any]:
    version = yield ctx.wait_for_external_event("changed")
    try:
        while True:
            version = yield ctx.wait_for_external_event("changed", timeout=timedelta(minutes=5))
    except TimeoutError:
        yield ctx.call_activity(index, input=version, retry_policy=RETRY)
