package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const (
	// slotsMethod is a method of the activities' actor type. It takes the ID of an instance of the caller's app, and
	// responds with a slots.Report. Older sidecars refuse it.
	slotsMethod = "ReportSlots"
	// slotsTimeout limits the wait for the reports of an app's replicas.
	slotsTimeout = 2 * time.Second
)

// slotReport returns this sidecar's report for an app, with the tasks of one of that app's instances.
func (b *Block) slotReport(appID, instanceID string) slots.Report {
	shared := slots.Shared(&b.config.Load().Spec.Workflow)
	if appID != b.o.AppID {
		report := b.pool.Slots(appID, instanceID)
		report.Shared = shared
		report.Redact(func(name string) bool { return b.o.Access.NamesActivity(appID, name) })
		return report
	}
	report := b.pool.Slots("", instanceID)
	report.Shared = shared
	for _, s := range b.activities.Unfinished(instanceID) {
		if s.Queued && len(report.Queued) < explain.MaxWaits {
			report.Queued = append(report.Queued, slots.Group{Task: slots.Task{TaskID: s.TaskID, Since: s.Since}, Limit: s.KeyLimit})
		}
	}
	return report
}

func (b *Block) serveSlots(c *host.Call) (*app.Response, error) {
	if c.Caller.AppID == "" {
		return nil, fmt.Errorf("%w: a report of the slots needs the caller's app ID", host.ErrInvalid)
	}
	data, err := json.Marshal(b.slotReport(c.Caller.AppID, string(c.Request.Data)))
	return &app.Response{Status: http.StatusOK, Data: data}, err
}

// slotReports returns a function that asks the replicas of an app for their reports, at most once for each app. For this
// app, the sidecar's own report is the first. That of a replica that fails or is older is empty.
func (b *Block) slotReports(ctx context.Context, instanceID string) func(appID string) []slots.Report {
	known := make(map[string][]slots.Report)
	return func(appID string) []slots.Report {
		if reports, ok := known[appID]; ok {
			return reports
		}
		ctx, cancel := context.WithTimeout(ctx, slotsTimeout)
		defer cancel()
		actor := host.Actor{Type: activity.Type(b.o.Namespace, appID), ID: "slots"}
		replicas, _ := b.o.Actors.Placement().Hosts(ctx, actor.Type) // without tables there is nobody to ask
		reports := make([]slots.Report, 1+len(replicas))
		if appID == b.o.AppID {
			reports[0] = b.slotReport(appID, instanceID)
		}
		var calls sync.WaitGroup
		for i, replica := range replicas {
			if replica.Local {
				continue
			}
			calls.Go(func() {
				request := &app.Request{Verb: http.MethodPost, Path: slotsMethod, Header: make(http.Header), Data: []byte(instanceID)}
				if res, err := b.o.Actors.Host().CallAt(ctx, replica, host.Call{Actor: actor, Request: request}); err == nil {
					_ = json.Unmarshal(res.Data, &reports[1+i]) // a sidecar of Dapr responds without data
				}
			})
		}
		calls.Wait()
		known[appID] = reports
		return reports
	}
}

// addSlotWaits adds the turn and the activities that wait for a slot, in the owner's queues or at a replica.
func (b *Block) addSlotWaits(ctx context.Context, facts *explain.Facts) {
	reportsOf := b.slotReports(ctx, facts.ID)
	find := func(appID string, matches func(slots.Task) bool) bool {
		reports := reportsOf(appID)
		for replica, r := range reports {
			if i := slices.IndexFunc(r.Tasks, func(g slots.Group) bool { return matches(g.Task) }); i >= 0 {
				facts.Queued = append(facts.Queued, slots.Wait{Task: r.Tasks[i].Task, Cause: slots.CauseOf(r.Tasks[i], reports, replica)})
				return true
			}
		}
		return false
	}
	if find(b.o.AppID, func(t slots.Task) bool { return t.Turn }) {
		facts.Troubles = slices.DeleteFunc(facts.Troubles, func(t explain.Trouble) bool { return strings.HasPrefix(t.Error, slots.TurnWaits) })
	}
	var queued []slots.Group
	for _, r := range reportsOf(b.o.AppID) {
		queued = append(queued, r.Queued...)
	}
	for _, e := range workflowhistory.OpenStepsOf(slices.Concat(facts.History, facts.Inbox)) {
		if e.GetTaskScheduled() == nil || len(facts.Queued) > explain.MaxWaits {
			continue
		}
		appID := cmp.Or(e.GetRouter().GetTargetAppID(), b.o.AppID)
		isStep := func(t slots.Task) bool { return !t.Turn && t.TaskID == e.GetEventId() }
		if i := slices.IndexFunc(queued, func(g slots.Group) bool { return isStep(g.Task) }); i >= 0 {
			queued[i].Name = e.GetTaskScheduled().GetName()
			cause := slots.CauseOf(queued[i], reportsOf(appID), slots.AnyReplica)
			facts.Queued = append(facts.Queued, slots.Wait{Task: queued[i].Task, Cause: cause})
		} else {
			find(appID, isStep)
		}
	}
}

// stuckQueues returns a symptom for each queue at this sidecar that does not move.
func (b *Block) stuckQueues(ctx context.Context) (found []symptom.Symptom) {
	queues := b.activities.Queues()
	for _, g := range b.pool.Slots("", "").Waiting {
		queues = append(queues, slots.Queue{Group: g, Target: b.o.AppID, Replica: 0})
	}
	reportsOf := b.slotReports(ctx, "")
	for _, q := range queues {
		if s, stuck := q.Symptom(b.o.AppID, b.o.Clock.Now(), reportsOf); stuck {
			found = append(found, s)
		}
	}
	for _, deferred := range b.engine.StuckTurns() {
		if i := slices.IndexFunc(found, func(s symptom.Symptom) bool { return s.Subject == deferred.Subject }); i >= 0 {
			found[i].Count += deferred.Count
		} else {
			found = append(found, deferred)
		}
	}
	return found
}
