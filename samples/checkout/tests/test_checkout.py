"""Run in the folder above: dapr test -f . -- python3 tests/test_checkout.py"""

import json
import os
import unittest
import urllib.request

OWN = f"http://127.0.0.1:{os.environ['DAPR_HTTP_PORT']}/v1.0"
SHOP = os.environ["DAPR_TEST_HTTP_SHOP"] + "/v1.0"
PAYMENT = os.environ["DAPR_TEST_HTTP_PAYMENT"] + "/v1.0"
TIMEOUT = "2m"  # for a busy machine


def call(url: str, data: object = None, **headers: str) -> bytes:
    """Sends a POST if there is data, and else a GET."""
    body = None if data is None else json.dumps(data).encode()
    with urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": "application/json", **headers})) as answer:
        return answer.read()


def world(path: str, data: object = None) -> dict:
    return json.loads(call(os.environ["DAPR_TEST_URL"] + path, data, Authorization="Bearer " + os.environ["DAPR_TEST_TOKEN"]))


def order(order_id: str, count: int) -> None:
    call(f"{OWN}/invoke/shop/method/orders", {"id": order_id, "item": "hat", "count": count})
    world("/quiet", {"timeout": TIMEOUT})


def status(order_id: str) -> str:
    return json.loads(call(f"{SHOP}/workflows/dapr/{order_id}"))["runtimeStatus"]


class Checkout(unittest.TestCase):
    def setUp(self) -> None:
        world("/reset", {"timeout": TIMEOUT})

    def test_an_approval_expires_after_three_days(self) -> None:
        order("a", 50)
        world("/advance", {"by": "71h", "timeout": TIMEOUT})
        self.assertEqual(status("a"), "RUNNING")
        self.assertTrue(call(f"{SHOP}/state/statestore/reserved-a"))
        world("/advance", {"by": "1h", "timeout": TIMEOUT})
        self.assertEqual(status("a"), "FAILED")
        self.assertFalse(call(f"{SHOP}/state/statestore/reserved-a"))

    def test_a_payment_that_fails_twice_is_tried_again(self) -> None:
        world("/faults", {"app": "payment", "name": "charges", "kind": "error", "count": 2})
        order("b", 2)
        world("/advance", {"by": "1m", "timeout": TIMEOUT})  # the workflow pauses before each retry
        self.assertEqual(status("b"), "COMPLETED")
        calls = world("/calls?from=shop&to=payment")["items"]
        self.assertEqual([c.get("injected", False) for c in calls], [True, True, False])

    def test_an_event_that_arrives_twice_leaves_the_same_receipt(self) -> None:
        world("/faults", {"app": "payment", "kind": "duplicate", "count": 1})
        order("c", 2)
        self.assertEqual(len(world("/events?topic=orders")["items"]), 1)
        [receipt] = json.loads(call(f"{PAYMENT}/state/statestore/bulk", {"keys": ["c"]}))
        self.assertEqual(receipt["data"], {"item": "hat", "count": 2, "total": 30})
        self.assertNotEqual(receipt["etag"], "1")  # it was saved again


if __name__ == "__main__":
    unittest.main()
