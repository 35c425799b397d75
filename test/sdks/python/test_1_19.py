"""What Dapr 1.19 adds. Where the SDK has no method for it, the checks use its gRPC stubs."""

import unittest

import grpc
from dapr.conf import settings
from dapr.ext.workflow import WorkflowRuntime, WorkflowStatus
from dapr.ext.workflow._durabletask.internal import protos
from dapr.ext.workflow._durabletask.internal.orchestrator_service_pb2_grpc import TaskHubSidecarServiceStub
from dapr.proto import api_v1, connect_dapr
from dapr.proto.runtime.v1 import binarystore_pb2, search_pb2, vector_pb2

from shop import BANK_GRPC_PORT, DEADLINE, app, run
from shop_workflows import reaches, result, worker, workflows

hub = TaskHubSidecarServiceStub(grpc.insecure_channel(f"127.0.0.1:{settings.DAPR_GRPC_PORT}"))


def transfers(owner, port=None):
    runtime = WorkflowRuntime(port=port)

    @runtime.workflow
    def transfer(ctx):
        return [owner, (yield ctx.wait_for_external_event("amount"))]

    return worker(runtime)


class Version119(unittest.TestCase):
    def refused(self, code, call, request):
        with self.assertRaises(grpc.RpcError) as caught:
            call(request)
        self.assertEqual(caught.exception.code(), code, caught.exception.details())
        return caught.exception.details()

    def test_workflow_of_another_app(self):
        bank = {"app_id": "bank"}
        with transfers("shop"), transfers("bank", BANK_GRPC_PORT):
            workflows.schedule_new_workflow("transfer", instance_id="same")
            workflows.schedule_new_workflow("transfer", instance_id="same", **bank)
            workflows.pause_workflow("same", **bank)
            reaches("same", WorkflowStatus.SUSPENDED, **bank)
            workflows.resume_workflow("same", **bank)
            workflows.raise_workflow_event("same", "amount", data=5, **bank)
            self.assertEqual(result("same", **bank), ["bank", 5])

            with self.assertRaises(grpc.RpcError) as duplicate:
                workflows.schedule_new_workflow("transfer", instance_id="same", **bank)
            self.assertEqual(duplicate.exception.code(), grpc.StatusCode.ALREADY_EXISTS)
            workflows.purge_workflow("same", **bank)
            workflows.schedule_new_workflow("transfer", instance_id="same", **bank)
            workflows.terminate_workflow("same", **bank)
            reaches("same", WorkflowStatus.TERMINATED, **bank)
            workflows.purge_workflow("same", **bank)
            self.assertIsNone(workflows.get_workflow_state("same", **bank))

            workflows.raise_workflow_event("same", "amount", data=7)
            self.assertEqual(result("same"), ["shop", 7])

    def test_unique_id(self):
        request = protos.CreateInstanceRequest(name="transfer", instanceId="once", enforceUniqueInstanceId=True)
        with transfers("shop"):
            hub.StartInstance(request)
            workflows.raise_workflow_event("once", "amount", data=1)
            self.assertEqual(result("once"), ["shop", 1])
            self.refused(grpc.StatusCode.ALREADY_EXISTS, hub.StartInstance, request)

    def test_detached_workflow(self):
        def answer(instance, *actions):
            item = next(item for item in items if item.workflowRequest.instanceId == instance)
            hub.CompleteOrchestratorTask(
                protos.WorkflowResponse(instanceId=instance, actions=actions, completionToken=item.completionToken)
            )

        items = hub.GetWorkItems(protos.GetWorkItemsRequest(), timeout=DEADLINE)
        self.addCleanup(items.cancel)
        # The call returns after the first turn.
        started = hub.StartInstance.future(protos.CreateInstanceRequest(name="caller", instanceId="caller"))
        detach = {"id": 0, "createDetachedWorkflow": {"instanceId": "free", "name": "mail", "input": {"value": "3"}}}
        fail = {"id": 1, "completeWorkflow": {"workflowStatus": protos.ORCHESTRATION_STATUS_FAILED}}
        answer("caller", detach, fail)
        answer("free")
        self.assertEqual(started.result().instanceId, "caller")

        reaches("caller", WorkflowStatus.FAILED)
        workflows.purge_workflow("caller", recursive=True)
        reaches("free", WorkflowStatus.RUNNING)
        state = workflows.get_workflow_state("free")
        self.assertEqual((state.name, state.serialized_input), ("mail", "3"))

    def test_reading_actor_timers(self):
        cart, actor = app().cart("tim"), {"actor_type": "Cart", "actor_id": "tim"}
        run(cart.Schedule())
        with connect_dapr() as sidecar:
            (listed,) = sidecar.ListActorTimers(api_v1.ListActorTimersRequest(**actor)).timers
            self.assertEqual((listed.name, listed.timer.actor_id), ("refresh", "tim"))
            request = api_v1.GetActorTimerRequest(name="refresh", **actor)
            self.assertEqual(sidecar.GetActorTimer(request).callback, "refresh")
            run(cart.Cancel())
            self.refused(grpc.StatusCode.NOT_FOUND, sidecar.GetActorTimer, request)

    def test_binary_store(self):
        with connect_dapr() as sidecar:
            request = binarystore_pb2.DeleteBinaryFileRequestAlpha1(component_name="missing", file_name="a")
            self.assertIn(
                'binary store "missing" not found',
                self.refused(grpc.StatusCode.INVALID_ARGUMENT, sidecar.DeleteBinaryFileAlpha1, request),
            )

    def test_search_and_vector_stores(self):
        with connect_dapr() as sidecar:
            for block, call, request in (
                ("search", sidecar.ListIndexesAlpha1, search_pb2.ListIndexesRequestAlpha1(store_name="missing")),
                (
                    "vector",
                    sidecar.ListCollectionsAlpha1,
                    vector_pb2.ListCollectionsRequestAlpha1(store_name="missing"),
                ),
            ):
                self.assertIn(
                    f"{block} store is not configured", self.refused(grpc.StatusCode.FAILED_PRECONDITION, call, request)
                )
