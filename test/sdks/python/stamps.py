"""A worker whose inputs differ in each replay. See rollout_test.go."""

import random
import threading
import time
import uuid
from datetime import datetime

from dapr.ext.workflow import WorkflowRuntime

runtime = WorkflowRuntime()


def stamp():
    return {"at": str(datetime.now()), "ms": time.time(), "id": str(uuid.uuid4()), "die": random.randint(1, 6)}


@runtime.workflow(name="stamps")
def stamps(ctx, _):
    for n in range(8):
        yield ctx.call_activity("note", input=stamp())
        if n == 5:
            ctx.set_custom_status("approval pending")
            yield ctx.wait_for_external_event("approval")


runtime.register_activity(lambda ctx, _: None, name="note")
runtime.start()
threading.Event().wait()
