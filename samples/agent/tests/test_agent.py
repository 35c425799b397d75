"""Tests the agent with a mock of its model, so they need no key and no network."""

import json
import subprocess
from pathlib import Path

from conftest import Dapr

DAPR_MOCKS = ["assistant"]
DOCUMENTS = Path(__file__).parents[1] / "documents"
INSTANCE = "/v1.0/workflows/dapr/ticket"


def model_calls(dapr: Dapr, tool: str = "refund", order: object = "a1") -> None:
    dapr.mock("assistant", toolCalls=[{"name": tool, "arguments": {"order": order}}], count=1)


def model_searches(dapr: Dapr, words: str) -> None:
    dapr.mock("assistant", toolCalls=[{"name": "search", "arguments": {"words": words}}], count=1)


def learn(dapr: Dapr) -> int:
    """Stores the documents, and returns their number."""
    instance = dapr.request("/v1.0/workflows/dapr/learn/start", {}, app="agent")["instanceID"]
    dapr.quiet()
    return int(dapr.request(f"/v1.0/workflows/dapr/{instance}", app="agent")["properties"]["dapr.workflow.output"])


def ask(dapr: Dapr, question: str = "Please refund a1.") -> None:
    """Starts the agent. When the model has no tool calls left, it answers with a text."""
    dapr.mock("assistant", body="Anything else?")
    dapr.request("/v1.0/workflows/dapr/support/start?instanceID=ticket", question, app="agent")
    dapr.quiet()


def decide(dapr: Dapr, approved: bool, event: str = "approval-1") -> None:
    dapr.request(f"{INSTANCE}/raiseEvent/{event}", approved, app="agent")
    dapr.quiet()


def status(dapr: Dapr) -> str:
    return str(dapr.request(INSTANCE, app="agent")["runtimeStatus"])


def is_refunded(dapr: Dapr, order: str = "a1") -> bool:
    return bool(dapr.request(f"/v1.0/state/statestore/refund-{order}", app="agent"))


def last_message(dapr: Dapr) -> str:
    """Returns what the model was told last."""
    return str(dapr.received("assistant")[-1]["messages"][-1]["content"])


def test_an_answer_from_the_documents(dapr: Dapr) -> None:
    assert learn(dapr) == 3
    assert learn(dapr) == 3, "storing them again replaces them"
    model_searches(dapr, "shipping")
    dapr.mock("assistant", contains="three to five business days", body="Up to five days.")
    ask(dapr, "When does my hat arrive?")
    assert last_message(dapr) == "shipping: " + (DOCUMENTS / "shipping.txt").read_text().strip()
    assert json.loads(dapr.request(INSTANCE, app="agent")["properties"]["dapr.workflow.output"]) == "Up to five days."


def test_no_documents_are_stored(dapr: Dapr) -> None:
    model_searches(dapr, "shipping")
    ask(dapr, "When does my hat arrive?")
    assert last_message(dapr) == "No document matches."


def test_approved(dapr: Dapr) -> None:
    model_calls(dapr)
    ask(dapr)
    assert last_message(dapr) == "Please refund a1."
    assert not is_refunded(dapr)

    decide(dapr, True)
    assert is_refunded(dapr)
    assert last_message(dapr) == "Refunded."
    assert json.loads(dapr.request(INSTANCE, app="agent")["properties"]["dapr.workflow.output"]) == "Anything else?"


def test_denied(dapr: Dapr) -> None:
    model_calls(dapr)
    ask(dapr)
    decide(dapr, False)
    assert "denied" in last_message(dapr)
    assert not is_refunded(dapr)
    assert status(dapr) == "COMPLETED"


def test_nobody_decides_within_a_day(dapr: Dapr) -> None:
    model_calls(dapr)
    ask(dapr)
    dapr.advance("23h")
    assert status(dapr) == "RUNNING"

    dapr.advance("1h")
    assert "in time" in last_message(dapr)
    assert not is_refunded(dapr)
    assert status(dapr) == "COMPLETED"


def test_a_repeated_approval_does_not_approve_the_next_refund(dapr: Dapr) -> None:
    model_calls(dapr, order="a1")
    model_calls(dapr, order="a2")
    ask(dapr)
    decide(dapr, True)
    decide(dapr, True)
    assert not is_refunded(dapr, "a2")

    decide(dapr, True, "approval-2")
    assert is_refunded(dapr, "a2")


def test_the_model_fails_once(dapr: Dapr) -> None:
    dapr.mock("assistant", status=500, body="overloaded", count=1)
    ask(dapr)
    assert status(dapr) == "RUNNING"

    dapr.advance("5s")
    assert status(dapr) == "COMPLETED"
    assert len(dapr.received("assistant")) == 2


def test_wrong_tool_calls_reach_no_person(dapr: Dapr) -> None:
    model_calls(dapr, tool="delete")
    model_calls(dapr, order=["a1", "a2"])
    ask(dapr)
    assert last_message(dapr).startswith("Error")
    assert status(dapr) == "COMPLETED"


def test_a_restart_while_the_agent_waits(dapr: Dapr) -> None:
    model_calls(dapr)
    ask(dapr)
    subprocess.run(["dapr", "restart", "agent"], check=True)

    decide(dapr, True)
    assert is_refunded(dapr)
    assert len(dapr.received("assistant")) == 2, "the model's first answer comes from the history"
