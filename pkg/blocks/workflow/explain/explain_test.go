package explain_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/history/historytest"
)

func TestWaits(t *testing.T) {
	const start, task, end = `executionStarted{}`, `eventId:0 taskScheduled{name:"pay" taskExecutionId:"x"}`, `executionCompleted{}`
	const waitsForTask = "activity since 00:01: the activity pay -> its result; if that takes too long, look at the log of the app. " +
		"If its worker hangs, restart the worker"
	const recovery = "check that a worker is connected and the scheduler runs, then: dapr workflow recover a"
	const terminate = ", or end the instance: dapr workflow terminate a"
	const waitsForEvent = "event since 00:03 until 02:00: the event go -> dapr workflow raise-event a/go"
	const unrecorded = ": perhaps an event whose name the SDK does not record -> look up the name in the workflow's code, then: dapr workflow raise-event a/NAME"
	const timeout, arrived = ": the timeout of a wait for the event go", " (such an event has arrived, and has ended that wait unless another one took it) -> "
	const turn, raised, wait = `workflowStarted{}`, `eventRaised{name:"go"}`, ` timerCreated{fireAt{seconds:3600} externalEvent{name:"go"}}`
	const pause = ` timerCreated{fireAt{seconds:3600} activityRetry{taskExecutionId:"x"}}`
	const backlog = "backlog since 00:00: its workflow to take a backlog of events, with "
	const follow = " -> they follow by themselves as it consumes the earlier ones, or go to the next instance"
	forPeople := explain.Facts{OnlyAwaited: true}
	queued, full := slots.Task{Since: historytest.Minute(2)}, slots.Cause{Limit: slots.Limit{Size: 100}}
	lostRace := []string{start, `eventId:0 timerCreated{fireAt{seconds:3600} createTimer{}}`, `workflowStarted{}`, `eventId:1 timerCreated{fireAt{seconds:7200} externalEvent{name:"go"}}`}
	for name, c := range map[string]struct {
		history, inbox []string
		facts          explain.Facts
		want           []string
	}{
		"ended":       {history: []string{start, task, end}, facts: explain.Facts{NoWorker: true, FromDapr: true}},
		"an activity": {history: []string{start, task}, want: []string{waitsForTask}},
		"no worker": {history: []string{start, task}, facts: explain.Facts{NoWorker: true}, want: []string{
			"worker since 00:00: a worker: no replica of the app has one connected -> start the app with its workflow worker",
			"activity since 00:01: the activity pay, which no worker has -> start the app with its workflow worker",
		}},
		"a queued activity": {history: []string{start, task}, facts: explain.Facts{Queued: []slots.Wait{{Task: queued, Cause: full}}}, want: []string{
			"activity since 00:01: the activity pay, queued since 1970-01-01T00:02:00Z (8m0s ago) for " + full.String() + " -> " + full.Remedy(),
		}},
		"a held activity": {history: []string{start, task, `executionSuspended{}`}, facts: explain.Facts{Queued: []slots.Wait{{Task: queued}}}, want: []string{
			"suspended since 00:02: being resumed -> dapr workflow resume a",
			"activity since 00:01: the activity pay, queued since 1970-01-01T00:02:00Z (8m0s ago) and held back by the suspension -> dapr workflow resume a",
		}},
		"a queued activity without a replica": {
			history: []string{start, task},
			facts:   explain.Facts{Queued: []slots.Wait{{Task: queued}}, Troubles: []explain.Trouble{{EventID: new(int32(0)), Error: "no host", Since: queued.Since, Remedy: "start it"}}},
			want:    []string{"activity since 00:01: the activity pay, held up since 1970-01-01T00:02:00Z: no host -> start it"},
		},
		"a queued turn": {
			inbox: []string{start}, facts: explain.Facts{Queued: []slots.Wait{{Task: slots.Task{Work: slots.Work{Turn: true}, Since: queued.Since}, Cause: full}}},
			want: []string{"worker since 00:02: a turn, queued since 1970-01-01T00:02:00Z (8m0s ago) for " + full.String() + " -> " + full.Remedy()},
		},
		"troubles come first": {
			history: []string{start, task, `eventId:1 taskScheduled{name:"ship"} router{targetAppID:"depot"}`},
			facts:   explain.Facts{Troubles: []explain.Trouble{{EventID: new(int32(1)), Error: "no host", Since: historytest.Minute(3)}, {Error: "store is down", Since: historytest.Minute(4)}}},
			want: []string{
				"error since 00:04: store is down -> the sidecar tries again by itself: remove the cause",
				"activity since 00:02: the activity ship in the app depot, held up since 1970-01-01T00:03:00Z: no host -> " +
					"the sidecar tries again by itself: remove the cause, and check that the app depot has a worker with ship; or end the instance: dapr workflow terminate a",
				waitsForTask,
			},
		},
		"a result in the inbox": {history: []string{start, task}, inbox: []string{`taskCompleted{taskScheduledId:0}`}, want: []string{
			"worker since 00:00: a turn that handles 1 new event -> a worker's response; check that the workflow's code does not block",
		}},
		"a backlog": {history: []string{start, task}, inbox: []string{raised, raised}, facts: explain.Facts{HeldBack: 2}, want: []string{
			waitsForTask, backlog + "2 left" + follow,
		}},
		"a turn in a busy backlog": {history: []string{start, raised}, inbox: []string{raised, raised}, facts: explain.Facts{HeldBack: 1, Unread: 90}, want: []string{
			"worker since 00:01: a turn that handles 1 new event -> a worker's response; check that the workflow's code does not block",
			backlog + "91 left (it changes too fast to read the last 90, which may include results of the steps above)" + follow,
		}},
		"a start time": {inbox: []string{`executionStarted{scheduledStartTimestamp{seconds:3600}}`}, want: []string{
			"start since 00:00 until 01:00: its start time -> it starts by itself",
		}},
		"suspended before its start time": {inbox: []string{`executionStarted{scheduledStartTimestamp{seconds:3600}}`, `executionSuspended{}`}, want: []string{
			"suspended since 00:01: being resumed -> dapr workflow resume a", "start since 00:00 until 01:00: its start time -> it starts by itself",
		}},
		"an event without a time-out": {history: []string{start, `eventId:0 timerCreated{fireAt{seconds:253402300799} externalEvent{name:"it's ok"}}`}, want: []string{
			`event since 00:01: the event it's ok -> dapr workflow raise-event 'a/it'\''s ok'`,
		}},
		"a timer of Node's SDK": {history: []string{start, `eventId:0 timerCreated{fireAt{seconds:3600}}`}, want: []string{
			"timer since 00:01 until 01:00: a timer -> it fires by itself",
			"event since 00:01: perhaps an event whose name the SDK does not record -> look up the name in the workflow's code, then: dapr workflow raise-event a/NAME",
		}},
		"a timer that has lost its race": {
			history: lostRace, facts: explain.Facts{OnlyAwaited: true}, want: []string{waitsForEvent},
		},
		"programs get every timer": {history: lostRace, want: []string{"timer since 00:01 until 01:00: a timer -> it fires by itself", waitsForEvent}},
		"a timer that the scheduler lacks is never left out": {history: lostRace, facts: explain.Facts{OnlyAwaited: true, Unscheduled: []int32{0}}, want: []string{
			"timer since 00:01 until 01:00: a timer, whose reminder was not found in the scheduler (the workflow has begun later steps, and may no longer await it) -> " + recovery,
			waitsForEvent,
		}},
		"a timer of Node's SDK that may have lost": {history: []string{start, `eventId:0 timerCreated{fireAt{seconds:3600}}`, `eventRaised{name:"go"}`}, want: []string{
			"timer since 00:01 until 01:00: a timer, unless the event go has ended that wait -> it fires by itself",
			"event since 00:02: perhaps an event whose name the SDK does not record -> look up the name in the workflow's code, then: dapr workflow raise-event a/NAME",
		}},
		"a late timer": {history: []string{start, `eventId:0 timerCreated{fireAt{seconds:120} createTimer{}}`}, want: []string{
			"timer since 00:01 until 00:02: a timer, whose time is over -> check that a worker is connected and the scheduler runs, then: dapr workflow recover a",
		}},
		"a timer that is just over": {history: []string{start, `eventId:0 timerCreated{fireAt{seconds:599} createTimer{}}`}, want: []string{
			"timer since 00:01 until 00:09: a timer, whose time is over -> " + recovery,
		}},
		"a lost timer": {
			history: []string{start, `eventId:0 timerCreated{fireAt{seconds:3600} createTimer{}}`, `eventId:1 timerCreated{fireAt{seconds:3600} createTimer{}}`},
			facts:   explain.Facts{Unscheduled: []int32{1}},
			want: []string{
				"timer since 00:01 until 01:00: a timer -> it fires by itself",
				"timer since 00:02 until 01:00: a timer, whose reminder was not found in the scheduler -> " + recovery,
			},
		},
		"a lost start": {inbox: []string{`executionStarted{scheduledStartTimestamp{seconds:60}}`}, facts: explain.Facts{Unscheduled: []int32{-1}}, want: []string{
			"start since 00:00 until 00:01: its start time, whose reminder was not found in the scheduler -> " + recovery,
		}},
		"a retry": {
			history: []string{start, task, `taskFailed{failureDetails{errorMessage:"declined"}}`, `eventId:1 timerCreated{fireAt{seconds:3600} activityRetry{taskExecutionId:"x"}}`},
			want:    []string{"timer since 00:03 until 01:00: the next attempt of an activity: pay has failed with declined -> it fires by itself"},
		},
		".NET: a second retry, beside that of another call": {
			history: []string{
				start, task, `eventId:1 taskScheduled{name:"pay" taskExecutionId:"other"}`, `taskFailed{failureDetails{errorMessage:"busy"}}`, "eventId:2" + pause,
				turn, `timerFired{timerId:2}`, `eventId:3 taskScheduled{name:"pay" taskExecutionId:"y"}`,
				turn, `taskFailed{taskScheduledId:1 failureDetails{errorMessage:"expired"}}`, `taskFailed{taskScheduledId:3 failureDetails{errorMessage:"declined"}}`, "eventId:4" + pause,
			},
			want: []string{"timer since 00:11 until 01:00: the next attempt of an activity: pay has failed with declined -> it fires by itself"},
		},
		".NET: the retry of a child": {
			history: []string{
				start, `eventId:0 childWorkflowInstanceCreated{instanceId:"kid"}`, `childWorkflowInstanceFailed{failureDetails{errorMessage:"busy"}}`,
				`eventId:1 timerCreated{fireAt{seconds:3600} childWorkflowRetry{instanceId:"unused"}}`,
			},
			want: []string{"timer since 00:03 until 01:00: the next attempt of the child workflow kid, which has failed with busy -> it fires by itself"},
		},
		".NET: an event from the buffer": {history: []string{start, task, turn, raised, turn, `taskCompleted{}`, "eventId:1" + wait}, facts: forPeople, want: []string{
			"timer since 00:06 until 01:00" + timeout + arrived + "it fires by itself", "event since 00:06" + unrecorded,
		}},
		"Python: a wait after an event from the buffer": {
			history: []string{start, `eventId:1 taskScheduled{}`, turn, raised, turn, `taskCompleted{taskScheduledId:1}`, "eventId:2" + wait}, facts: forPeople,
			want: []string{"event since 00:06 until 01:00: the event go -> dapr workflow raise-event a/go"},
		},
		".NET: no open step": {history: []string{start}, facts: explain.Facts{OmitsWaits: true, AwaitsAnyTask: true}, want: []string{
			"event since 00:00" + strings.Replace(unrecorded, " ->", ", or a task that is not from the workflow's context, such as Task.Delay, after which it never goes on ->", 1),
		}},
		".NET: a timer": {history: lostRace[:2], facts: explain.Facts{OmitsWaits: true}, want: []string{
			"timer since 00:01 until 01:00: a timer -> it fires by itself", "event since 00:01" + unrecorded,
		}},
		"the timeout of a wait that is over": {history: []string{start, task, "eventId:1" + wait, raised}, facts: forPeople, want: []string{waitsForTask}},
		"a timeout that an older sidecar has canceled": {
			history: []string{start, task, `eventId:1 timerCreated{fireAt{seconds:300} externalEvent{name:"go"}}`, raised}, facts: forPeople,
			want: []string{waitsForTask, "timer since 00:02 until 00:05" + timeout + ", whose time is over" + arrived + recovery},
		},
		"a child": {history: []string{start, `eventId:0 childWorkflowInstanceCreated{name:"pack" instanceId:"a:0000"} router{targetAppID:"depot"}`}, want: []string{
			"child since 00:01: the child workflow pack in the app depot -> see what the child waits for: dapr workflow explain a:0000 --app-id depot",
		}},
		"suspended": {history: []string{start, task, `executionSuspended{}`, `executionResumed{}`, `executionSuspended{input{value:"audit"}}`}, want: []string{
			"suspended since 00:04: being resumed (audit) -> dapr workflow resume a", waitsForTask,
		}},
		"suspended with a result": {history: []string{start, task, `executionSuspended{}`}, inbox: []string{`taskCompleted{taskScheduledId:0}`}, want: []string{
			"suspended since 00:02: being resumed -> dapr workflow resume a", "worker since 00:00: a turn that handles 1 new event -> it follows the resumption",
		}},
		"another version": {history: []string{`workflowStarted{version{name:"v1"}}`, start, `executionStalled{reason:VERSION_NOT_AVAILABLE}`}, inbox: []string{`eventRaised{}`}, want: []string{
			"stalled since 00:02: a worker with the version v1 of the workflow -> start a worker that registers that version" + terminate,
		}},
		"stalled and suspended": {history: []string{start, `executionSuspended{}`, `executionStalled{reason:PATCH_MISMATCH}`}, want: []string{
			"stalled since 00:02: a worker whose patches fit the history -> start a worker with the code that has these patches in this order" + terminate,
			"suspended since 00:01: being resumed -> dapr workflow resume a",
		}},
		"other code": {
			history: []string{`workflowStarted{}`, start, `workflowStarted{}`, `executionSuspended{}`, `executionStalled{reason:PATCH_MISMATCH description:"Code mismatch: a is now b"}`},
			inbox:   []string{`executionResumed{}`},
			want: []string{
				"stalled since 00:04: a worker whose code fits the history: a is now b -> roll back to the code that ran its last turn at 1970-01-01T00:00:00Z" + terminate,
			},
		},
		"a large payload": {history: []string{`executionStalled{reason:PAYLOAD_SIZE_EXCEEDED description:"5 MiB"}`}, want: []string{
			"stalled since 00:00: a larger limit for payloads: 5 MiB -> raise the limit that is named, such as --max-body-size of the sidecar" + terminate,
		}},
		"migrated from Dapr": {history: []string{start, task}, facts: explain.Facts{FromDapr: true}, want: []string{
			"recovery since 00:01: its recovery: it was migrated from Dapr, and its timers and activities were in Dapr's scheduler -> dapr workflow recover a", waitsForTask,
		}},
		"damaged": {history: []string{start, task}, facts: explain.Facts{Damage: errors.New("a row is missing")}, want: []string{
			"error since 00:00: a row is missing -> restore the row from a backup, or delete the instance: dapr workflow purge a --force",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.facts
			f.AppID, f.ID, f.Now, f.History, f.Inbox = "shop", "a", historytest.Minute(10), historytest.History(t, c.history...), historytest.History(t, c.inbox...)
			waits, more := explain.Waits(f)
			require.NotNil(t, waits)
			var got []string
			for _, w := range waits {
				until := ""
				if !w.Until.IsZero() {
					until = w.Until.Format(" until 15:04")
				}
				got = append(got, fmt.Sprintf("%s since %s%s: %s -> %s", w.Kind, w.Since.Format("15:04"), until, w.What, w.Remedy))
			}
			assert.Equal(t, c.want, got)
			assert.Zero(t, more)
		})
	}
}

func TestFanOutIsCutShort(t *testing.T) {
	lines := make([]string, explain.MaxWaits+5)
	for i := range lines {
		lines[i] = fmt.Sprintf("eventId:%d taskScheduled{}", i)
	}
	waits, more := explain.Waits(explain.Facts{History: historytest.History(t, lines...), Troubles: []explain.Trouble{{EventID: new(int32(explain.MaxWaits + 1))}}})
	require.Len(t, waits, explain.MaxWaits)
	assert.Equal(t, 5, more)
	assert.EqualValues(t, explain.MaxWaits+1, *waits[0].EventID)
}

func TestASlowActivityShowsItsTimeLimit(t *testing.T) {
	for want, step := range map[string]struct{ name, appID string }{
		"its timeout of 5m0s":                  {"pay", "shop"},
		"set spec.workflow.activityTimeout in": {"ship", "shop"},
		"the Configuration of that app":        {"pay", "bank"},
	} {
		waits, _ := explain.Waits(explain.Facts{
			AppID: "shop", Now: time.Now(), TimeLimit: func(name string) time.Duration { return map[string]time.Duration{"pay": 5 * time.Minute}[name] },
			History: []*protos.HistoryEvent{{
				Router:    &protos.TaskRouter{TargetAppID: &step.appID},
				EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{Name: step.name}},
			}},
		})
		if assert.Len(t, waits, 1) {
			assert.Contains(t, waits[0].Remedy, want)
		}
	}
}
