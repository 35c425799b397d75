"""A support agent that answers from documents and refunds orders. Its loop is a workflow, so it survives restarts."""

import json
import signal
import threading
from collections.abc import Generator
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from typing import Any, TypedDict

import library
from dapr.clients import DaprClient
from dapr.clients.grpc import conversation as chat
from dapr.ext.workflow import DaprWorkflowContext, RetryPolicy, WorkflowActivityContext, WorkflowRuntime

INSTRUCTIONS = "You are the support agent of a shop. Use the tools for facts and for refunds. Answer briefly."
SEARCH = chat.ConversationToolsFunction(
    name="search",
    description="Finds the shop's documents by one or two keywords.",
    parameters={"type": "object", "properties": {"words": {"type": "string"}}, "required": ["words"]},
)
REFUND = chat.ConversationToolsFunction(
    name="refund",
    description="Refunds an order, if a person approves.",
    parameters={"type": "object", "properties": {"order": {"type": "string"}}, "required": ["order"]},
)
MAX_TURNS = 5
APPROVAL_TIMEOUT = timedelta(days=1)
RETRY = RetryPolicy(first_retry_interval=timedelta(seconds=5), backoff_coefficient=2, max_number_of_attempts=5)


class Turn(TypedDict):
    """An answer of the model, with the result of each of its tool calls."""

    text: str
    calls: list[dict[str, Any]]
    results: list[str]


class Chat(TypedDict):
    question: str
    turns: list[Turn]


runtime = WorkflowRuntime()


@runtime.workflow(name="support")
def support(ctx: DaprWorkflowContext, question: str) -> Generator[Any, Any, str]:
    """Asks the model and runs its tool calls, until it has an answer. Finished steps come from the history."""
    turns: list[Turn] = []
    approvals = 0
    for _ in range(MAX_TURNS):
        turn: Turn = yield ctx.call_activity(ask_model, input=Chat(question=question, turns=turns), retry_policy=RETRY)
        if not turn["calls"]:
            return turn["text"]
        for call in turn["calls"]:
            if words := argument(call, SEARCH.name, "words"):
                result = yield ctx.call_activity(search, input=words, retry_policy=RETRY)
            elif (order := argument(call, REFUND.name, "order")).isalnum():
                # Each request has an event of its own, so a late or repeated approval cannot approve the next one.
                approvals += 1
                result = yield from refund_if_approved(ctx, order, f"approval-{approvals}")
            else:
                result = 'Error: call search with {"words": "shipping"}, or refund with {"order": "a1"}.'
            turn["results"].append(result)
        turns.append(turn)
    raise RuntimeError(f"the model has no answer after {MAX_TURNS} turns")


def refund_if_approved(ctx: DaprWorkflowContext, order: str, event: str) -> Generator[Any, Any, str]:
    """Waits for a person's decision, and returns the tool's result for the model."""
    ctx.set_custom_status(f"refund {order}? needs the event {event}")
    try:
        decision = yield ctx.wait_for_external_event(event, timeout=APPROVAL_TIMEOUT)
    except TimeoutError:
        return "Not refunded: nobody has approved in time."
    finally:
        ctx.set_custom_status("")
    if decision is not True:
        return "Not refunded: a person has denied it."
    yield ctx.call_activity(refund, input=order, retry_policy=RETRY)
    return "Refunded."


def argument(call: dict[str, Any], tool: str, name: str) -> str:
    """Returns an argument of a tool, or "" if the model has called another tool or has made up its arguments."""
    try:
        value = json.loads(call["function"]["arguments"])[name]
    except (ValueError, KeyError, TypeError):
        return ""
    return value if call["function"]["name"] == tool and isinstance(value, str) else ""


@runtime.workflow(name="learn")
def learn(ctx: DaprWorkflowContext, _: object = None) -> Generator[Any, Any, int]:
    """Stores the documents, and returns their number."""
    return (yield ctx.call_activity(store, retry_policy=RETRY))


@runtime.activity(name="store")
def store(_: WorkflowActivityContext) -> int:
    return library.store(Path(__file__).with_name("documents"))


@runtime.activity(name="search")
def search(_: WorkflowActivityContext, words: str) -> str:
    return "\n".join(library.find(words)) or "No document matches."


@runtime.activity(name="refund")
def refund(_: WorkflowActivityContext, order: str) -> None:
    """Stands for the payment. An activity can run twice, so the order is its idempotency key."""
    with DaprClient() as dapr:
        dapr.save_state("statestore", f"refund-{order}", "true")


@runtime.activity(name="ask_model")
def ask_model(_: WorkflowActivityContext, so_far: Chat) -> Turn:
    """Sends the whole conversation to the component "assistant"."""
    messages = [chat.create_system_message(INSTRUCTIONS), chat.create_user_message(so_far["question"])]
    for turn in so_far["turns"]:
        messages += messages_of(turn)
    tools = [chat.ConversationTools(SEARCH), chat.ConversationTools(REFUND)]
    with DaprClient() as dapr:
        response = dapr.converse_alpha2("assistant", [chat.ConversationInputAlpha2(messages)], tools=tools)
    answer = response.outputs[0].choices[0].message
    return Turn(text=answer.content, calls=[asdict(call) for call in answer.tool_calls], results=[])


def messages_of(turn: Turn) -> list[chat.ConversationMessage]:
    """Returns the model's message, followed by the results of its tool calls."""
    said = chat.ConversationMessageOfAssistant()
    if turn["text"]:
        said.content.append(chat.ConversationMessageContent(turn["text"]))
    messages = [chat.ConversationMessage(of_assistant=said)]
    for call, result in zip(turn["calls"], turn["results"], strict=True):
        function = chat.ConversationToolCallsOfFunction(**call["function"])
        said.tool_calls.append(chat.ConversationToolCalls(call["id"], function))
        messages.append(chat.create_tool_message(call["id"], function.name, result))
    return messages


if __name__ == "__main__":
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stop.set())
    runtime.start()
    while not stop.wait(1):  # on Windows, a signal does not interrupt the wait
        pass
    runtime.shutdown()
