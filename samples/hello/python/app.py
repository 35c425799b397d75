"""Sends an order to the Node app each second.

It sends the order to its own sidecar, which finds the Node app.
"""

import json
import os
import signal
import time
import urllib.error
import urllib.request

PORT = os.environ.get("DAPR_HTTP_PORT", "3500")
URL = f"http://localhost:{PORT}/v1.0/invoke/nodeapp/method/neworder"


def send(order_id: int) -> None:
    request = urllib.request.Request(
        URL,
        data=json.dumps({"data": {"orderId": order_id}}).encode(),
        headers={"Content-Type": "application/json", "dapr-api-token": os.environ.get("DAPR_API_TOKEN", "")},
    )
    with urllib.request.urlopen(request, timeout=5) as response:
        response.read()


def main() -> None:
    order_id = 0
    while True:
        order_id += 1
        try:
            send(order_id)
            print(f"Sent order {order_id}", flush=True)
        except urllib.error.HTTPError as err:
            print(f"Order {order_id} was refused: {err.code} {err.read().decode()}", flush=True)
        except OSError as err:
            print(f"Order {order_id} was not sent: {err}", flush=True)
        time.sleep(1)


if __name__ == "__main__":
    # The first process of a container ignores SIGTERM unless it has a handler.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except KeyboardInterrupt:
        pass
