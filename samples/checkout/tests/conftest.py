"""Gives each test file an environment of its own, so that pytest-xdist can run the files in parallel."""

import json
import os
import subprocess
import urllib.request
from pathlib import Path

import pytest


class Environment(dict):
    """The variables of an environment."""

    def call(self, url: str, data: object = None, method: str | None = None, **headers: str) -> object:
        """Sends a POST if there is data, and else a GET."""
        body = None if data is None else json.dumps(data).encode()
        request = urllib.request.Request(url, body, {"Content-Type": "application/json", **headers}, method=method)
        with urllib.request.urlopen(request) as answer:
            text = answer.read()
            return json.loads(text) if text and "json" in answer.headers.get_content_type() else text

    def api(self, path: str, data: object = None, method: str | None = None) -> dict:
        """Calls the test API."""
        return self.call(self["DAPR_TEST_URL"] + path, data, method, Authorization="Bearer " + self["DAPR_TEST_TOKEN"])


@pytest.fixture(scope="module")
def env(request: pytest.FixtureRequest):
    """Asks "dapr test" for an environment, or starts one."""
    if "DAPR_TEST_URL" in os.environ:
        own = Environment(Environment(os.environ).api("/environments", {"name": request.path.name}))
    else:
        own = Environment(json.loads(subprocess.check_output(["dapr", "test", "up", "-f", Path(__file__).parent.parent])))
    yield own
    print(own.api("/environment", method="DELETE")["report"])  # pytest shows it with -rP, or if the last test fails
