"""Run in the folder above: pytest tests"""

import pytest

TIMEOUT = "2m"  # for a busy machine


@pytest.fixture(autouse=True)
def reset(env) -> None:
    env.api("/reset", {"timeout": TIMEOUT})


def order(env, order_id: str, count: int) -> None:
    env.call(f"http://127.0.0.1:{env['DAPR_HTTP_PORT']}/v1.0/invoke/shop/method/orders", {"id": order_id, "item": "hat", "count": count})
    env.api("/quiet", {"timeout": TIMEOUT})


def status(env, order_id: str) -> str:
    return env.call(f"{env['DAPR_TEST_HTTP_SHOP']}/v1.0/workflows/dapr/{order_id}")["runtimeStatus"]


def test_an_approval_expires_after_three_days(env) -> None:
    reservation = f"{env['DAPR_TEST_HTTP_SHOP']}/v1.0/state/statestore/reserved-a"
    order(env, "a", 50)
    env.api("/advance", {"by": "71h", "timeout": TIMEOUT})
    assert status(env, "a") == "RUNNING"
    assert env.call(reservation)
    env.api("/advance", {"by": "1h", "timeout": TIMEOUT})
    assert status(env, "a") == "FAILED"
    assert not env.call(reservation)


def test_a_payment_that_fails_twice_is_tried_again(env) -> None:
    env.api("/faults", {"app": "payment", "name": "charges", "kind": "error", "count": 2})
    order(env, "b", 2)
    env.api("/advance", {"by": "1m", "timeout": TIMEOUT})  # the workflow pauses before each retry
    assert status(env, "b") == "COMPLETED"
    calls = env.api("/calls?from=shop&to=payment")["items"]
    assert [c.get("injected", False) for c in calls] == [True, True, False]


def test_an_event_that_arrives_twice_leaves_the_same_receipt(env) -> None:
    env.api("/faults", {"app": "payment", "kind": "duplicate", "count": 1})
    order(env, "c", 2)
    assert len(env.api("/events?topic=orders")["items"]) == 1
    [receipt] = env.call(f"{env['DAPR_TEST_HTTP_PAYMENT']}/v1.0/state/statestore/bulk", {"keys": ["c"]})
    assert receipt["data"] == {"item": "hat", "count": 2, "total": 30}
    assert receipt["etag"] != "1"  # it was saved again
