"""Fan-out and fan-in: looks up the prices of all items in parallel, and adds them."""

from collections.abc import Generator
from typing import Any

from dapr.ext.workflow import DaprWorkflowContext, WorkflowActivityContext, when_all

PRICES = {"hat": 15, "scarf": 20, "coat": 120}


def price(ctx: WorkflowActivityContext, item: str) -> int:
    if item not in PRICES:
        raise ValueError(f"unknown item: {item}")
    return PRICES[item]


def quote(ctx: DaprWorkflowContext, items: list[str]) -> Generator[Any, Any, int]:
    prices = yield when_all([ctx.call_activity(price, input=item) for item in items])
    return sum(prices)
