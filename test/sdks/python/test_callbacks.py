"""The building blocks that call the app."""

import json
import unittest
import uuid
from unittest import mock

from dapr.clients.exceptions import DaprGrpcError
from dapr.clients.grpc._jobs import ConstantFailurePolicy, Job
from dapr.clients.grpc.client import DaprGrpcClient
from dapr.clients.grpc.subscription import Subscription
from dapr.conf import settings
from google.protobuf.any_pb2 import Any
from grpc import RpcError

from shop import BANK_GRPC_PORT, BANK_HTTP_PORT, client, received

JSON = "application/json"


class Invocation(unittest.TestCase):
    def greet(self, bank):
        answer = bank.invoke_method("shop", "greet", '{"name": "Zoë"}', JSON, http_verb="POST")
        self.assertEqual(answer.json(), {"hello": "Zoë", "caller": "bank"})
        self.assertEqual(answer.content_type.removesuffix("; charset=utf-8"), JSON)

    def test_over_http(self):
        with mock.patch.object(settings, "DAPR_HTTP_PORT", BANK_HTTP_PORT):  # the client has no such argument
            self.greet(client)

    def test_over_grpc(self):
        self.greet(DaprGrpcClient(f"127.0.0.1:{BANK_GRPC_PORT}"))


class PubSub(unittest.TestCase):
    def test_event(self):
        client.publish_event("bus", "orders", '{"size": 1}', {"till": "north"}, data_content_type=JSON)
        self.assertEqual(received("orders"), ({"size": 1}, "shop", "bus", "orders", "north"))

    def test_bulk_publish(self):
        answer = client.publish_events("bus", "orders", ['{"size": 2}', '{"size": 3}'], data_content_type=JSON)
        self.assertEqual(answer.failed_entries, [])
        self.assertCountEqual([received("orders")[0] for _ in range(2)], [{"size": 2}, {"size": 3}])

    def test_bulk_subscription(self):
        client.publish_events("bus", "batches", [b"a", b"b", b"c"], {"rawPayload": "true"})
        ids = dict(received("batches") for _ in range(3))
        self.assertCountEqual(ids, [b"a", b"b", b"c"])
        self.assertEqual(len({uuid.UUID(entry) for entry in ids.values()}), 3)

    def test_dead_letter(self):
        client.publish_event("bus", "spam", "buy now", data_content_type="text/plain")
        self.assertEqual(received("dead"), ("buy now", "spam"))

    def test_streaming_subscription(self):
        # The SDK 1.18 marks its stream as active only after it has opened it. If its sending
        # thread looks first, that thread closes the stream.
        with mock.patch.object(Subscription, "_is_stream_active", return_value=True):
            subscription = client.subscribe("bus", "news", dead_letter_topic="dead")
        self.addCleanup(subscription.close)
        client.publish_event("bus", "news", '{"page": 1}', data_content_type=JSON)
        message = subscription.next_message()
        self.assertEqual((message.data(), message.topic(), message.pubsub_name()), ({"page": 1}, "news", "bus"))
        self.assertEqual(message.extensions().get("topic"), "news")
        subscription.respond_success(message)

        client.publish_event("bus", "news", "rumour", data_content_type="text/plain")
        subscription.respond_drop(subscription.next_message())
        self.assertEqual(received("dead"), ("rumour", "news"))


class Bindings(unittest.TestCase):
    def test_input(self):
        self.assertRegex(received("tick"), r"^\d{4}-\d\d-\d\d .* UTC$")

    def test_output(self):
        created = client.invoke_binding("files", "create", "Dear customer!", {"fileName": "letter"})
        self.assertEqual(created.json(), {"fileName": "letter"})
        self.assertEqual(client.invoke_binding("files", "get", "", {"fileName": "letter"}).text(), "Dear customer!")
        with self.assertRaises(RpcError) as caught:
            client.invoke_binding("files", "burn")
        self.assertEqual(DaprGrpcError(caught.exception).error_code(), "ERR_INVOKE_OUTPUT_BINDING")


class Jobs(unittest.TestCase):
    def test_trigger(self):
        client.schedule_job(Job("report", due_time="100ms", data=Any(value=b'{"month": 5}')))
        self.assertEqual(json.loads(received("report")), {"month": 5})

    def test_get_delete(self):
        policy = ConstantFailurePolicy(max_retries=2, interval_seconds=5)
        client.schedule_job(Job("backup", "@every 1h", repeats=3, data=Any(value=b"all"), failure_policy=policy))
        job = client.get_job("backup")
        self.assertEqual((job.schedule, job.repeats, job.data.value), ("@every 1h", 3, b"all"))
        self.assertEqual(vars(job.failure_policy), vars(policy))

        client.delete_job("backup")
        with self.assertRaises(DaprGrpcError) as caught:
            client.get_job("backup")
        self.assertEqual(caught.exception.error_code(), "DAPR_SCHEDULER_GET_JOB")
