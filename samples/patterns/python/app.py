"""Registers the workflows and activities of all patterns, and runs them until the process is stopped."""

import threading

import approval
import children
import debounce
import deployment
import entity
import fanout
import monitor
import retries
import saga
from dapr.ext.workflow import WorkflowRuntime

runtime = WorkflowRuntime()

runtime.register_workflow(retries.deliver)
runtime.register_activity(retries.send)

runtime.register_workflow(fanout.quote)
runtime.register_activity(fanout.price)

runtime.register_workflow(children.batch)

runtime.register_workflow(approval.review)
runtime.register_activity(approval.notify)

runtime.register_workflow(saga.order)
for step, compensation in saga.STEPS:
    runtime.register_activity(step)
    runtime.register_activity(compensation)

runtime.register_workflow(monitor.watch)
runtime.register_activity(monitor.check)

runtime.register_workflow(entity.cart)
runtime.register_activity(entity.buy)

runtime.register_workflow(debounce.reindex)
runtime.register_activity(debounce.index)

runtime.register_workflow(deployment.deploy)
runtime.register_activity(deployment.install)
runtime.register_activity(deployment.verify)

runtime.start()
threading.Event().wait()
