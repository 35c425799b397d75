"""The fixture dapr runs the apps of dapr.yaml, with empty stores and a virtual clock."""

from conftest import Dapr


def test_an_approved_order_gets_an_invoice(dapr: Dapr) -> None:
    order_id = order(dapr, "piano", 5000)
    dapr.invoke("orders", f"orders/{order_id}/approve", {})
    dapr.quiet()

    assert result(dapr, order_id) == "paid"
    assert dapr.invoke("billing", f"invoices/{order_id}")["total"] == 5000


def test_a_large_order_expires_after_three_days(dapr: Dapr) -> None:
    order_id = order(dapr, "piano", 5000)
    dapr.advance("71h")
    assert result(dapr, order_id) is None

    dapr.advance("1h")
    assert result(dapr, order_id) == "expired"
    assert dapr.calls(to="billing") == []


def test_an_order_outlasts_an_outage_of_billing(dapr: Dapr) -> None:
    dapr.fault("error", app="billing", count=5)
    order_id = order(dapr, "hat", 20)
    dapr.advance("1h")

    assert result(dapr, order_id) == "paid"
    assert len(dapr.calls(to="billing")) == 6
    assert len(dapr.events(topic="sales")) == 1


def order(dapr: Dapr, item: str, total: int) -> str:
    return dapr.invoke("orders", "orders", {"id": f"{item}-1", "item": item, "total": total})["id"]


def result(dapr: Dapr, order_id: str) -> str | None:
    return dapr.invoke("orders", f"orders/{order_id}")["result"]
