"""A worker whose payments fail while the file DOWN exists. See outage_test.go."""

import os
import threading

from dapr.ext.workflow import WorkflowRuntime

runtime = WorkflowRuntime()


@runtime.activity(name="step")
def step(_, what):
    if what.startswith("charge") and os.path.exists(os.environ["DOWN"]):
        raise ConnectionError(f"the bank cannot {what}")
    with open(os.environ["RAN"], "a") as ran:
        ran.write(what + "\n")


@runtime.workflow(name="Outage")
def outage(ctx, order):
    yield ctx.call_activity(step, input=f"reserve {order}")
    yield ctx.wait_for_external_event("approval")
    yield ctx.call_activity(step, input=f"charge {order}")
    yield ctx.call_activity(step, input=f"ship {order}")


runtime.start()
threading.Event().wait()
