"""Charges the orders of the shop, and saves a receipt for each order whose workflow has completed."""

import json
import os
import urllib.parse
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SIDECAR = os.environ.get("DAPR_HTTP_ENDPOINT") or f"http://localhost:{os.environ['DAPR_HTTP_PORT']}"
SUBSCRIPTION = {"pubsubname": "pubsub", "topic": "orders", "route": "/orders", "deadLetterTopic": "failed-receipts"}


class Handler(BaseHTTPRequestHandler):
    """Answers the sidecar, which is the only caller."""

    def do_GET(self) -> None:
        if self.path == "/dapr/subscribe":
            self.answer(200, [SUBSCRIPTION])
        elif self.path.startswith("/receipts/"):
            receipt = self.call("/v1.0/state/statestore/" + self.path.removeprefix("/receipts/"))
            self.answer(200 if receipt else 404, receipt)
        else:
            self.answer(404, None)

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            if self.path == "/charges":
                self.answer(*self.charge(body))
            else:
                self.save_receipt(body["subject"], body["data"]["output"])
                self.answer(200, None)
        except (OSError, ValueError) as err:
            print(f"{self.path} has failed: {err}")
            self.answer(500, str(err))  # the workflow tries a charge again, and an event becomes a dead letter

    def charge(self, order: dict) -> tuple[int, object]:
        """Returns the status 200 and the total, or 402 and why the payment is declined."""
        if order.get("card") == "expired":
            return 402, "the card has expired"
        try:
            price = self.call("/v1.0/invoke/prices/method/price/" + urllib.parse.quote(order["item"], safe=""))["price"]
        except OSError as err:
            if getattr(err, "code", 0) == 404:
                return 402, "there is no such item"
            raise
        # A real app would call its bank here, with the order's id as the idempotency key.
        return 200, {"total": price * order["count"]}

    def save_receipt(self, order_id: str, order: dict) -> None:
        """If the order arrives again, its receipt stays the same."""
        percent = float(str(self.call("/v1.0/state/statestore/tax-percent") or 0))
        receipt = {**order, "tax": order["total"] * percent / 100}
        self.call("/v1.0/state/statestore", [{"key": order_id, "value": receipt}])
        print(f"Order {order_id} costs {order['total']}")

    def call(self, path: str, data: object = None) -> object:
        """Calls the sidecar within the trace of this request: with POST if there is data, else with GET."""
        body = None if data is None else json.dumps(data).encode()
        headers = {"Content-Type": "application/json", "traceparent": self.headers.get("traceparent", "")}
        headers["dapr-api-token"] = os.environ.get("DAPR_API_TOKEN", "")
        with urllib.request.urlopen(urllib.request.Request(SIDECAR + path, body, headers), timeout=10) as answer:
            text = answer.read()
        return json.loads(text) if text else None

    def answer(self, status: int, data: object) -> None:
        body = json.dumps(data).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Does not log requests."""


ThreadingHTTPServer((os.environ.get("LISTEN_ADDRESS", "127.0.0.1"), int(os.environ["APP_PORT"])), Handler).serve_forever()
