"""The fixture dapr gives each test file its own environment, and resets it before each test.

A test file can set DAPR_MOCKS to the names to mock, and DAPR_KEEP_JOBS to more jobs that a reset keeps.
Keyword arguments are the fields of the test API. Write from_ and except_ for "from" and "except".
Written by "dapr test init pytest", and yours to change.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import urllib.error
import urllib.parse
import urllib.request
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

__tracebackhide__ = True  # A failure shows the line of the test.

# More flags for "dapr test up", which starts the environment unless "dapr test" runs the tests.
UP_FLAGS: list[str] = []
# How long a helper waits for the apps.
TIMEOUT = os.environ.get("DAPR_TEST_TIMEOUT", "30s")


class DaprError(Exception):
    """An error of the test API or of a sidecar."""


class Dapr:
    """A test environment."""

    def __init__(self, env: dict[str, str]) -> None:
        self.env = env

    def advance(self, by: str, **fields: Any) -> None:
        """Advances the clock, such as by "3d", and waits for all that becomes due."""
        self.api("POST", "/advance", **{"by": by, "timeout": TIMEOUT, **fields})

    def quiet(self, **fields: Any) -> None:
        """Waits until the apps are idle."""
        self.api("POST", "/quiet", **{"timeout": TIMEOUT, **fields})

    def reset(self, **fields: Any) -> None:
        """Removes all data, faults and answers of mocks, except the jobs from the apps' start."""
        self.api("POST", "/reset", **{"timeout": TIMEOUT, "keepStartupJobs": True, **fields})

    def fault(self, kind: str, **fields: Any) -> None:
        """Injects an "error", a "delay" or a "duplicate"."""
        self.api("POST", "/faults", kind=kind, **fields)

    def mock(self, mock: str, **fields: Any) -> None:
        """Sets an answer of a mock."""
        self.api("POST", "/mocks", mock=mock, **fields)

    def received(self, mock: str) -> list[Any]:
        """Returns the requests that a mock has received."""
        return self._records("/received", mock=mock)

    def events(self, **filters: str) -> list[Any]:
        """Returns the published events."""
        return self._records("/events", **filters)

    def calls(self, **filters: str) -> list[Any]:
        """Returns the calls between apps."""
        return self._records("/calls", **filters)

    def invoke(self, app: str, method: str, data: object = None) -> Any:
        """Calls a method of an app: a POST if there is data, and else a GET."""
        return self.request(f"/v1.0/invoke/{app}/method/{method}", data)

    def request(self, path: str, data: object = None, app: str = "") -> Any:
        """Calls the sidecar of an app, or the test's own: a POST if there is data, and else a GET."""
        url = f"http://127.0.0.1:{self.env['DAPR_HTTP_PORT']}"
        if app:
            url = self.env["DAPR_TEST_HTTP_" + re.sub("[^A-Z0-9]", "_", app.upper())]
        token = self.env.get("DAPR_API_TOKEN", os.environ.get("DAPR_API_TOKEN"))
        return _send("GET" if data is None else "POST", url + path, data, {"dapr-api-token": token} if token else {})

    def api(self, verb: str, path: str, /, **fields: Any) -> Any:
        """Calls any route of the test API."""
        body = {name.rstrip("_"): value for name, value in fields.items()}
        token = {"Authorization": "Bearer " + self.env["DAPR_TEST_TOKEN"]}
        return _send(verb, self.env["DAPR_TEST_URL"] + path, body or None, token)

    def _records(self, path: str, **filters: str) -> list[Any]:
        query = urllib.parse.urlencode({name.rstrip("_"): value for name, value in filters.items()})
        answer = self.api("GET", f"{path}?{query}")
        if answer["dropped"]:
            raise DaprError(f"{path} has dropped {answer['dropped']} records: read the others with api()")
        return list(answer["items"])


def _send(verb: str, url: str, data: object, headers: dict[str, str]) -> Any:
    """Returns the answer: decoded if it is JSON, and else as text."""
    body = None if data is None else json.dumps(data).encode()
    request = urllib.request.Request(url, body, {"Content-Type": "application/json", **headers}, method=verb)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=600) as answer:
            text = answer.read().decode(errors="replace")
            return json.loads(text) if text and "json" in answer.headers.get_content_type() else text
    except urllib.error.HTTPError as error:
        status, text = error.code, error.read().decode(errors="replace")
    if "Authorization" in headers and text.startswith('{"error":'):
        text = json.loads(text)["error"]
    raise DaprError(f"{verb} {url}: {status} {text}")


def _start(name: str, mocks: list[str]) -> Dapr:
    if os.environ.get("DAPR_TEST_URL"):
        fields = {"name": name, "mock": mocks, "pid": os.getpid()}
        return Dapr(Dapr(dict(os.environ)).api("POST", "/environments?reuse=true&printsReport=true", **fields))
    if not shutil.which("dapr"):
        raise DaprError("dapr is not in the PATH of the tests: add its folder, in an IDE to the run configuration")
    folders = [f for f in Path(__file__).parents if (f / "dapr.yaml").exists() or (f / "dapr.yml").exists()]
    flags = [*(["-f", "."] if folders else []), *(f"--mock={mock}" for mock in mocks), *UP_FLAGS]
    cwd = folders[0] if folders else Path(__file__).parent
    up = subprocess.run(["dapr", "test", "up", *flags], cwd=cwd, capture_output=True, encoding="utf-8")
    if up.returncode:
        raise DaprError(f"dapr test up: {up.stderr}")
    print(up.stderr, end="", file=sys.stderr)
    return Dapr(json.loads(up.stdout))


@pytest.fixture(scope="module")
def _dapr_running() -> Iterator[list[Dapr]]:
    """Holds the environment of a test file, if it has one."""
    running: list[Dapr] = []
    yield running
    if running and (report := running.pop().api("DELETE", "/environment", passed=True)["report"]):
        warnings.warn(report, stacklevel=1)  # such as a fault that was never used


@pytest.fixture
def dapr(request: pytest.FixtureRequest, _dapr_running: list[Dapr]) -> Iterator[Dapr]:
    """The environment of the test file. A failed test ends it to show its report, so the next gets a new one."""
    if not _dapr_running:
        name = Path(os.path.relpath(request.path, Path(__file__).parent)).as_posix()
        _dapr_running.append(_start(name, getattr(request.module, "DAPR_MOCKS", [])))
    own, failures = _dapr_running[0], request.session.testsfailed

    def report() -> None:
        if request.session.testsfailed > failures:
            print(_dapr_running.pop().api("DELETE", "/environment")["report"])

    request.addfinalizer(report)
    own.reset(keepJobs=getattr(request.module, "DAPR_KEEP_JOBS", []))
    with pytest.MonkeyPatch.context() as patch:
        # Before 1.19, the SDK reads the variables when it is imported.
        settings = getattr(sys.modules.get("dapr.conf"), "settings", None)
        for name, value in own.env.items():
            if value:
                patch.setenv(name, value)
            else:
                patch.delenv(name, raising=False)
            if name in getattr(settings, "__dict__", {}) and (value or name.endswith("_ENDPOINT")):
                patch.setattr(settings, name, int(value) if value.isdigit() else value or None)
        yield own
