"""Tests the patterns through the sidecar's API, so the same tests fit the apps in both languages."""

import json
from typing import Any

import pytest
from conftest import Dapr


def start(dapr: Dapr, workflow: str, data: object) -> None:
    dapr.request(f"/v1.0/workflows/dapr/{workflow}/start?instanceID=w1", data, app="patterns")
    dapr.quiet()


def read(dapr: Dapr, instance: str = "w1") -> Any:
    return dapr.request(f"/v1.0/workflows/dapr/{instance}", app="patterns")


def history(dapr: Dapr) -> list[Any]:
    return dapr.request("/v1.0-alpha1/workflow-instances/w1/history", app="patterns")["events"]


def activities(dapr: Dapr) -> list[str]:
    return [event["taskScheduled"]["name"] for event in history(dapr) if "taskScheduled" in event]


def completed(dapr: Dapr) -> list[str]:
    events = history(dapr)
    names = {event["eventId"]: event["taskScheduled"]["name"] for event in events if "taskScheduled" in event}
    return [names[event["taskCompleted"]["taskScheduledId"]] for event in events if "taskCompleted" in event]


def output(dapr: Dapr, instance: str = "w1") -> Any:
    state = read(dapr, instance)
    assert state["runtimeStatus"] == "COMPLETED", state
    return json.loads(state["properties"]["dapr.workflow.output"])


def failure(dapr: Dapr, instance: str = "w1") -> str:
    state = read(dapr, instance)
    assert state["runtimeStatus"] == "FAILED", state
    return state["properties"]["dapr.workflow.failure.error_message"]


def fail(dapr: Dapr, activity: str, times: int = 1) -> None:
    dapr.fault("error", app="patterns", name=activity, count=times)


def decide(dapr: Dapr, approved: object) -> None:
    dapr.request("/v1.0/workflows/dapr/w1/raiseEvent/decision", {"approved": approved}, app="patterns")
    dapr.quiet()


@pytest.mark.parametrize(("failures", "minutes"), [(1, 1), (2, 3), (3, 7), (4, 12)])
def test_retries_back_off_until_the_first_success(dapr: Dapr, failures: int, minutes: int) -> None:
    fail(dapr, "send", times=failures)
    start(dapr, "deliver", "a@example.com")
    dapr.advance(f"{minutes * 60 - 50}s")  # with a margin, because the virtual clock also runs on in real time
    assert read(dapr)["runtimeStatus"] == "RUNNING"
    dapr.advance("1m")
    assert output(dapr) == "sent to a@example.com"


def test_retries_end_after_five_attempts(dapr: Dapr) -> None:
    fail(dapr, "send", times=5)
    start(dapr, "deliver", "a@example.com")
    dapr.advance("1h")
    assert "injected" in failure(dapr)


def test_fan_out_schedules_all_activities_before_the_first_result(dapr: Dapr) -> None:
    start(dapr, "quote", ["hat", "scarf", "coat"])
    assert output(dapr) == 155
    kinds = [kind for event in history(dapr) for kind in ("taskScheduled", "taskCompleted") if kind in event]
    assert kinds == ["taskScheduled"] * 3 + ["taskCompleted"] * 3


def test_fan_out_of_nothing_completes(dapr: Dapr) -> None:
    start(dapr, "quote", [])
    assert output(dapr) == 0


def test_fan_out_fails_if_one_activity_fails(dapr: Dapr) -> None:
    start(dapr, "quote", ["hat", "boat", "coat"])
    assert read(dapr)["runtimeStatus"] == "FAILED"
    # The JavaScript SDK may replace the instance's error with one of its own, so read that of the activity.
    [error] = [event["taskFailed"]["failureDetails"] for event in history(dapr) if "taskFailed" in event]
    assert "unknown item: boat" in error["errorMessage"]


def test_a_failed_child_does_not_stop_the_others(dapr: Dapr) -> None:
    fail(dapr, "charge")
    start(dapr, "batch", ["a1", "a2"])
    assert output(dapr) == ["a1"]
    assert "injected" in failure(dapr, "w1-a1")
    assert output(dapr, "w1-a2") == "shipped"


@pytest.mark.parametrize(("approved", "result"), [(True, "approved"), (False, "rejected"), ("no", "rejected")])
def test_a_decision_before_the_deadline_counts(dapr: Dapr, approved: object, result: str) -> None:
    start(dapr, "review", "a laptop")
    dapr.advance("71h")
    decide(dapr, approved)
    assert output(dapr) == result
    assert activities(dapr) == ["notify"]


def test_a_decision_after_the_deadline_is_dropped(dapr: Dapr) -> None:
    start(dapr, "review", "a laptop")
    dapr.advance("72h")
    decide(dapr, True)
    assert output(dapr) == "expired"


def test_saga_compensates_nothing_after_a_success(dapr: Dapr) -> None:
    start(dapr, "order", "a1")
    assert output(dapr) == "shipped"
    assert activities(dapr) == ["reserve", "charge", "ship"]


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ("reserve", ["reserve", "release"]),
        ("charge", ["reserve", "charge", "refund", "release"]),
        ("ship", ["reserve", "charge", "ship", "recall", "refund", "release"]),
    ],
)
def test_saga_compensates_in_reverse_order(dapr: Dapr, step: str, expected: list[str]) -> None:
    fail(dapr, step)
    start(dapr, "order", "a1")
    assert "injected" in failure(dapr)
    assert activities(dapr) == expected


def test_saga_retries_a_compensation(dapr: Dapr) -> None:
    dapr.fault("error", app="patterns", name="charge", count=1)
    dapr.fault("error", app="patterns", name="refund", count=1)
    start(dapr, "order", "a1")
    assert completed(dapr) == ["reserve"]
    dapr.advance("1m")
    assert completed(dapr) == ["reserve", "refund", "release"]
    assert read(dapr)["runtimeStatus"] == "FAILED"


def test_a_retry_finishes_the_compensations_of_a_saga(dapr: Dapr) -> None:
    fail(dapr, "ship")
    fail(dapr, "refund", times=5)
    start(dapr, "order", "a1")
    dapr.advance("1h")
    assert "injected" in failure(dapr)
    assert completed(dapr) == ["reserve", "charge", "recall"]
    dapr.request("/v1.0-alpha1/workflow-instances/w1/retry", {"giveUp": False}, app="patterns")
    dapr.quiet()
    assert completed(dapr) == ["reserve", "charge", "recall", "refund", "release"]
    assert read(dapr)["runtimeStatus"] == "FAILED"


def test_monitor_keeps_its_history_short(dapr: Dapr) -> None:
    start(dapr, "watch", {"key": "report", "checks": 100})
    dapr.advance("15m")
    events = len(history(dapr))
    dapr.advance("1h")
    assert json.loads(read(dapr)["properties"]["dapr.workflow.input"])["checks"] == 93
    assert len(history(dapr)) == events
    assert activities(dapr) == ["check"]

    dapr.request("/v1.0/state/statestore", [{"key": "report", "value": "ready"}], app="patterns")
    dapr.advance("10m")
    assert output(dapr) == "found"


def test_monitor_survives_a_failed_check_and_ends_after_the_last(dapr: Dapr) -> None:
    fail(dapr, "check")
    start(dapr, "watch", {"key": "report", "checks": 3})
    dapr.advance("15m")
    assert read(dapr)["runtimeStatus"] == "RUNNING"
    dapr.advance("10m")
    assert output(dapr) == "missing"


def send(dapr: Dapr, workflow: str, event: str, data: object) -> None:
    dapr.request(f"/v1.0/workflows/dapr/w1/raiseEvent/{event}/orStart/{workflow}", data, app="patterns")
    dapr.quiet()


def inputs(dapr: Dapr) -> list[Any]:
    return [json.loads(event["taskScheduled"]["input"]) for event in history(dapr) if "taskScheduled" in event]


def test_entity_starts_with_its_first_event_and_again_after_its_end(dapr: Dapr) -> None:
    for items in (["hat", "cap"], ["tie"]):
        for item in items:
            send(dapr, "cart", "command", {"add": item})
        send(dapr, "cart", "command", {"checkout": True})
        assert (read(dapr)["runtimeStatus"], inputs(dapr)) == ("COMPLETED", [items])


def test_entity_passes_the_events_of_its_checkout_to_the_next_instance(dapr: Dapr) -> None:
    fail(dapr, "buy")
    for command in (
        {"add": "hat"},
        {"checkout": True},
        {"add": "cap"},
        {"add": "tie"},
        {"checkout": True},
        {"add": "bag"},
    ):
        send(dapr, "cart", "command", command)
    assert inputs(dapr) == [["hat"]]
    dapr.advance("1m")
    send(dapr, "cart", "command", {"checkout": True})
    assert inputs(dapr) == [["bag"]]


def test_debounce_indexes_only_the_last_version(dapr: Dapr) -> None:
    for version in (1, 2, 3):
        send(dapr, "reindex", "changed", version)
        dapr.advance("4m")
    assert inputs(dapr) == []
    dapr.advance("1m")
    assert (read(dapr)["runtimeStatus"], inputs(dapr)) == ("COMPLETED", [3])


def test_debounce_keeps_a_change_that_arrives_while_it_indexes(dapr: Dapr) -> None:
    fail(dapr, "index")
    send(dapr, "reindex", "changed", 1)
    dapr.advance("5m")
    send(dapr, "reindex", "changed", 2)
    dapr.advance("1m")
    assert (read(dapr)["runtimeStatus"], inputs(dapr)) == ("RUNNING", [])
    dapr.advance("5m")
    assert (read(dapr)["runtimeStatus"], inputs(dapr)) == ("COMPLETED", [2])


def test_deployments_of_an_environment_take_turns_even_after_a_failure(dapr: Dapr) -> None:
    environments = {"v1": "live", "v2": "live", "v3": "live", "v4": "staging"}

    def statuses() -> list[str]:
        return [read(dapr, version)["runtimeStatus"] for version in environments]

    for version, environment in environments.items():
        release = {"environment": environment, "version": version}
        dapr.request(f"/v1.0/workflows/dapr/deploy/start?instanceID={version}", release, app="patterns")
    dapr.quiet()
    assert statuses() == ["RUNNING", "PENDING", "PENDING", "RUNNING"]
    dapr.advance("10m")
    assert statuses() == ["COMPLETED", "RUNNING", "PENDING", "COMPLETED"]
    fail(dapr, "verify")
    dapr.advance("20m")
    assert statuses() == ["COMPLETED", "FAILED", "COMPLETED", "COMPLETED"]
