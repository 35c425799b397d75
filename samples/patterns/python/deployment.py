"""One at a time: installs a release, and verifies it ten minutes later. config.yaml allows one for each environment."""

from collections.abc import Generator
from datetime import timedelta
from typing import Any

from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext
from retries import RETRY


def install(_: WorkflowActivityContext, release: dict[str, str]) -> None:
    print("installed", release["version"], "in", release["environment"])


def verify(_: WorkflowActivityContext, release: dict[str, str]) -> None:
    print("verified", release["version"], "in", release["environment"])


def deploy(ctx: DaprWorkflowContext, release: dict[str, str]) -> Generator[Any, Any]:
    yield ctx.call_activity(install, input=release, retry_policy=RETRY)
    yield ctx.create_timer(timedelta(minutes=10))
    yield ctx.call_activity(verify, input=release)
