"""Keeps the routes that are not public to the sidecar. It sends APP_API_TOKEN, which "dapr deploy" sets."""

import hmac
import os
import re
from collections.abc import Awaitable, Callable

from fastapi import Request, Response

PUBLIC = re.compile(r"GET /healthz|POST /orders|GET /orders/[A-Za-z0-9-]+")
TOKEN = os.environ.get("APP_API_TOKEN", "").encode()


async def require_sidecar(request: Request, call_next: Callable[[Request], Awaitable[Response]]) -> Response:
    is_public = PUBLIC.fullmatch(f"{request.method} {request.scope['path']}")
    is_sidecar = hmac.compare_digest(request.headers.get("dapr-api-token", "").encode(), TOKEN)
    if TOKEN and not is_public and not is_sidecar:
        return Response("Only the sidecar may call this route.", status_code=401)
    return await call_next(request)
