"""Forwards the trace context of a request or an activity to the sidecar, so that one order is one trace."""

import os
from collections.abc import Awaitable, Callable

import dapr.ext.workflow  # noqa: F401 - this import makes all gRPC calls forward the context
from fastapi import Request, Response
from opentelemetry import context, propagate

if "APP_PORT" not in os.environ and "DAPR_HTTP_PORT" not in os.environ:
    raise SystemExit("This app has no sidecar: start with dapr run -f .")


async def continue_trace(request: Request, call_next: Callable[[Request], Awaitable[Response]]) -> Response:
    token = context.attach(propagate.extract(request.headers))
    try:
        return await call_next(request)
    finally:
        context.detach(token)


def trace_headers() -> dict[str, str]:
    """Returns the headers for an HTTP call, such as invoke_method."""
    headers: dict[str, str] = {}
    propagate.inject(headers)
    return headers
