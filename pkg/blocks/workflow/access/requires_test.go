package access_test

import (
	"bytes"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// historyOf reads chunks such as "shop: task 0 check, done 0", which a semicolon separates.
func historyOf(t *testing.T, text string) *protos.PropagatedHistory {
	t.Helper()
	h := new(protos.PropagatedHistory)
	for part := range strings.SplitSeq(text, "; ") {
		appID, events, _ := strings.Cut(part, ": ")
		chunk := &protos.PropagatedHistoryChunk{AppId: appID}
		for one := range strings.SplitSeq(events, ", ") {
			words := append(strings.Fields(one), "")
			n, err := strconv.ParseInt(words[1], 10, 32)
			require.NoError(t, err)
			id, name := int32(n), words[2]
			e := map[string]*protos.HistoryEvent{
				"task":   {EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{Name: name}}},
				"done":   {EventType: &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id}}},
				"failed": {EventType: &protos.HistoryEvent_TaskFailed{TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: id}}},
				"event":  {EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: name}}},
				"child": {EventType: &protos.HistoryEvent_ChildWorkflowInstanceCreated{
					ChildWorkflowInstanceCreated: &protos.ChildWorkflowInstanceCreatedEvent{Name: name},
				}},
				"ended": {EventType: &protos.HistoryEvent_ChildWorkflowInstanceCompleted{
					ChildWorkflowInstanceCompleted: &protos.ChildWorkflowInstanceCompletedEvent{TaskScheduledId: id},
				}},
			}[words[0]]
			e.EventId = id
			raw, err := proto.Marshal(e)
			require.NoError(t, err)
			chunk.RawEvents = append(chunk.RawEvents, raw)
		}
		h.Chunks = append(h.Chunks, chunk)
	}
	return h
}

func applied(t *testing.T, grants string) (*access.Policies, *resource.Settings, string) {
	t.Helper()
	var log bytes.Buffer
	p := access.New(access.Options{AppID: "bank", MTLS: true, Log: slog.New(slog.NewTextHandler(&log, nil))})
	set := settings(t, `{apiVersion: dapr.io/v1alpha1, kind: WorkflowAccessPolicy, metadata: {name: p}, spec: {rules: [{callers: [{appID: shop}], `+grants+`}]}}`)
	set.Configuration = resource.NewConfiguration()
	require.NoError(t, p.Apply(t.Context(), set))
	return p, set, log.String()
}

func TestRequires(t *testing.T) {
	p, _, log := applied(t, `activities: [
  {name: charge, requires: [{appID: shop, eventType: activity.completed, name: check}, {appID: shop, eventType: event.raised, name: ok}]},
  {name: charge, requires: [{appID: vip, eventType: workflow.completed, name: audit}]},
  {name: charge, requires: [{appID: shop, eventType: event.raised, name: vote}, {appID: shop, eventType: event.raised, name: vote}]}],
 workflows: [{name: pay, operations: [schedule], requires: [
  {appID: shop, eventType: workflow.started, name: audit}, {appID: shop, eventType: activity.started, name: check}]}]`)
	assert.Contains(t, log, "turn the feature WorkflowHistorySigning on")
	for history, allowed := range map[string]bool{
		"shop: task 0 check, done 0, task 1 other, event 0 ok":   true,
		"shop: task 0 check, done 0; shop: event 0 ok":           true,
		"vip: child 3 audit, ended 3; shop: task 0 charge":       true,
		"shop: event 0 vote, event 0 vote":                       true,
		"shop: event 0 vote":                                     false,
		"shop: task 0 check, event 0 ok, done 0":                 false,
		"shop: task 0 check, failed 0, event 0 ok":               false,
		"shop: task 0 check, task 1 other, done 1, event 0 ok":   false,
		"shop: task 0 check; shop: done 0, event 0 ok":           false,
		"other: task 0 check, done 0, event 0 ok":                false,
		"shop: child 0 check, ended 0, event 0 ok":               false,
		"vip: child 3 audit, task 4 audit, done 4; shop: done 3": false,
	} {
		assert.Equal(t, allowed, p.Activity("shop", "charge", historyOf(t, history)) == nil, history)
	}
	require.ErrorIs(t, p.Activity("shop", "charge", nil), access.ErrDenied)
	require.NoError(t, p.Workflow("shop", "schedule", "pay", historyOf(t, "shop: child 0 audit, task 1 check")))
	require.ErrorIs(t, p.Workflow("shop", "schedule", "pay", historyOf(t, "shop: child 0 audit")), access.ErrDenied)
	require.ErrorIs(t, p.Workflow("shop", "schedule", "pay", nil), access.ErrDenied)
}

func TestAMistakeInRequiresAllowsNothing(t *testing.T) {
	const good = "{appID: shop, eventType: event.raised, name: ok}"
	history := historyOf(t, "shop: "+strings.Repeat("event 0 ok, ", 30)+"event 0 ok")
	for grant, want := range map[string]string{
		"operations: [schedule, purge], requires: [" + good + "]":                             "only schedule comes with a history",
		"operations: [schedule], requires: [{appID: shop, eventType: event.raisd, name: ok}]": "did you mean event.raised?",
		"operations: [schedule], requires: [{eventType: event.raised, name: ok}]":             "requires[0].appID",
		"operations: [schedule], require: [" + good + "]":                                     "did you mean requires?",
		"operations: [schedule], requires: [" + strings.Repeat(good+", ", 20) + good + "]":    "list at most 20",
	} {
		p, set, _ := applied(t, "workflows: [{name: pay, "+grant+"}]")
		warnings := resource.Select[*resource.WorkflowAccessPolicy](set.Resources)[0].Warnings
		require.NotEmpty(t, warnings, grant)
		assert.Contains(t, warnings[0].Error(), want)
		assert.ErrorIs(t, p.Workflow("shop", "schedule", "pay", history), access.ErrDenied, grant)
	}
}
