"""A worker whose workflow runs the activities in its arguments, and then waits. See check_test.go."""

import os
import sys
import threading

from dapr.ext.workflow import WorkflowRuntime

runtime = WorkflowRuntime()


@runtime.workflow(name="order")
def order(ctx, item):
    for step in sys.argv[1:]:
        if not step.startswith("?") or ctx.is_patched(step):
            yield ctx.call_activity(step.lstrip("?"), input=item)
    yield ctx.wait_for_external_event("approval")


def register(name):
    def activity(_, item):
        with open(os.environ["RAN"], "a") as ran:
            ran.write(name + "\n")
        if name == item:
            threading.Event().wait()

    runtime.register_activity(activity, name=name)


for step in sys.argv[1:]:
    register(step.lstrip("?"))
runtime.start()
threading.Event().wait()
