"""Charges for orders, and writes an invoice for each sale."""

import os
from typing import Annotated

import uvicorn
from dapr.clients import DaprClient
from dapr.ext.fastapi import DaprApp
from fastapi import Body, FastAPI, HTTPException

from access import require_sidecar
from models import Sale
from tracing import continue_trace

STORE = "statestore"

dapr = DaprClient()
app = FastAPI()
app.middleware("http")(continue_trace)
app.middleware("http")(require_sidecar)
topics = DaprApp(app)


# Calls and events can arrive twice. Both handlers write under the order's ID, so a repeat changes nothing.
# Give that ID to a real payment provider as the idempotency key.
@app.put("/charges/{order_id}")
def charge(order_id: str, sale: Sale) -> None:
    dapr.save_state(STORE, f"charge-{order_id}", str(sale.total))


@topics.subscribe(pubsub="pubsub", topic="sales", route="/sales")
def write_invoice(sale: Annotated[Sale, Body(alias="data", embed=True)]) -> None:  # the data of a CloudEvent
    dapr.save_state(STORE, f"invoice-{sale.order_id}", sale.model_dump_json())
    print(f"Invoice for order {sale.order_id}: {sale.item}, {sale.total}")


@app.get("/invoices/{order_id}")
def get_invoice(order_id: str) -> Sale:
    invoice = dapr.get_state(STORE, f"invoice-{order_id}").data
    if not invoice:
        raise HTTPException(404, "No invoice has this ID.")
    return Sale.model_validate_json(invoice)


@app.get("/healthz")
async def check_health() -> None:
    pass


if __name__ == "__main__":
    host = os.environ.get("APP_HOST", "127.0.0.1")
    uvicorn.run(app, host=host, port=int(os.environ["APP_PORT"]), log_level="warning")
