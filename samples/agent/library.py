"""The shop's documents, in the component "searchstore". The SDK has no methods for search, so this uses HTTP."""

import base64
import json
import os
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

WAIT = {
    "mode": "INDEXING_MODE_WAIT_FOR_COMPLETION",
    "waitTimeout": "10s",
    "onWaitTimeout": "INDEXING_WAIT_TIMEOUT_ACTION_FAIL_REQUEST",
}


def store(folder: Path) -> int:
    """Indexes the text files of a folder, and returns their number. A file replaces its earlier version."""
    documents = []
    for file in folder.glob("*.txt"):
        content = json.dumps({"text": file.read_text(encoding="utf-8").strip()})
        documents.append({"id": file.stem, "content": base64.b64encode(content.encode()).decode()})
    post("", {}, ignore="ALREADY_EXISTS")  # creates the index, unless it exists
    if failed := post("/documents", {"documents": documents, "options": WAIT})["failedItems"]:
        raise ValueError(f"not indexed: {failed}")
    return len(documents)


def find(words: str) -> list[str]:
    """Returns the two best matches, each after its name."""
    query = {"text": words, "topK": 2, "includeContent": True}
    found = post("/query", {"query": query}, ignore="NOT_FOUND")  # no index before the first store()
    documents = [hit["document"] for hit in found.get("hits", [])]
    return [f"{d['id']}: {json.loads(base64.b64decode(d['content']))['text']}" for d in documents]


def post(path: str, body: object, ignore: str | None = None) -> dict[str, Any]:
    url = f"http://127.0.0.1:{os.environ['DAPR_HTTP_PORT']}/v1.0-alpha1/search/searchstore/indexes/shop{path}"
    headers = {"Content-Type": "application/json", "dapr-api-token": os.environ.get("DAPR_API_TOKEN", "")}
    try:
        with urlopen(Request(url, json.dumps(body).encode(), headers), timeout=30) as response:
            return json.loads(response.read() or "{}")
    except HTTPError as error:
        failure = json.load(error)
        if failure["errorCode"] != ignore:
            raise RuntimeError(failure["message"]) from error
        return {}
