package simulation

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// The checks of lifecycle events, and of retention.

const (
	lifecyclePrefix = "com.dapr.workflow."
	// redeliveryWindow is the least retention of an instance that a subscription or a job has reached.
	redeliveryWindow = 10 * time.Minute
	// redeliveryTime is how long such an instance is kept after an outage or a start of its app, with a margin.
	redeliveryTime = 90 * time.Second
)

type lifecycleEvent struct {
	ID, Source, Subject, Type string
	Data                      lifecycleData
	// app has the event's topic.
	app       string
	published time.Time
}

type lifecycleData struct{ Status, AppID, InstanceID, WorkflowName, ParentInstanceID, Key string }

// lifecycleEvents returns the first copy of each published event, by instance.
func (w *world) lifecycleEvents() map[string][]lifecycleEvent {
	events, seen := map[string][]lifecycleEvent{}, map[string]bool{}
	for _, a := range w.apps {
		for _, m := range w.broker.messages(a.topic(lifecycleTopic)) {
			e := lifecycleEvent{app: a.name(), published: m.at}
			_ = json.Unmarshal(m.Data, &e)
			if !seen[e.ID] {
				events[e.Subject] = append(events[e.Subject], e)
			}
			seen[e.ID] = true
		}
	}
	return events
}

func withStatus(events []lifecycleEvent, status string) []lifecycleEvent {
	return slices.DeleteFunc(slices.Clone(events), func(e lifecycleEvent) bool { return e.Type != lifecyclePrefix+status })
}

// lifecycleStatuses returns those of the events that an instance publishes until its end.
func (in *instance) lifecycleStatuses() []string {
	return []string{"started", strings.ToLower(in.status())}
}

func (w *world) missingLifecycleEvent(in *instance, events []lifecycleEvent) string {
	if !w.settings.has(lifecycle) || in.end == nil {
		return ""
	}
	// The scheduler keeps the events that the broker has not taken, which needs another fault.
	mayBeLost := w.mayHaveForgotten(theScheduler, in.started, time.Now()) &&
		w.anyOutage(func(o outage) bool { return o.forgets != theScheduler })
	for _, status := range in.lifecycleStatuses() {
		endedInQueue := status == "started" && w.isMember(in.id) && !in.hasRun()
		if len(withStatus(events, status)) == 0 && !mayBeLost && !endedInQueue {
			return in.id + " " + status
		}
	}
	return ""
}

func (w *world) checkLifecycleEvents() {
	for id, events := range w.lifecycleEvents() {
		// The event of a commit that a restore has lost stays published.
		events = slices.DeleteFunc(events, func(e lifecycleEvent) bool {
			return w.ledger.hasLostCommits(id) && w.mayHaveForgotten(theStore, w.treeOf(id).began, e.published)
		})
		in := w.ledger.get(id)
		if in == nil && len(events) > 0 {
			w.violate(wrongLifecycleEvent, "%+v is for no instance", events[0])
		}
		if in != nil && in.end != nil {
			w.checkEventsOf(in, events)
		}
	}
}

func (w *world) checkEventsOf(in *instance, events []lifecycleEvent) {
	a, statuses := w.app(in.app), in.lifecycleStatuses()
	for _, e := range events {
		status := strings.TrimPrefix(e.Type, lifecyclePrefix)
		if e.app != in.app || e.Source != a.id || e.Data != (lifecycleData{status, a.id, in.id, workflowOf(in.id), in.parent(), w.keyOf(in.id)}) {
			w.violate(wrongLifecycleEvent, "%s has %+v", in, e)
		}
		mayStall := workflowOf(in.id) == fragileWorkflow || workflowOf(in.id) == releasedWorkflow
		if status == "stalled" && mayStall {
			continue
		}
		if status == "failed" && in.reopened > 0 {
			if len(withStatus(events, status)) > in.starts+in.reopened {
				w.violate(publishedTwice, "%s %s", in, status)
			}
			continue
		}
		if len(withStatus(events, status)) > in.starts {
			w.violate(publishedTwice, "%s %s", in, status)
		}
		if in.starts > 1 {
			continue
		}
		due := in.ended
		var queued []span
		if status == "started" {
			due = in.begun
			queued = w.queuedSpans(in.id)
		}
		if !slices.Contains(statuses, status) || e.published.Before(due) {
			w.violate(wrongLifecycleEvent, "%s, which is %s, has published %s at %s", in, in.status(), status, w.clock(e.published))
		}
		w.noteDelay(delay{span: span{due, e.published}, what: "the event " + status + " of " + in.String(), apps: []*app{a}, busy: queued})
	}
	if len(events) == 2 && in.starts == 1 && events[0].Data.Status != "started" && w.isUndisturbed(in.started, events[1].published) {
		w.violate(wrongLifecycleEvent, "%s has published its end before its start", in)
	}
}

// checkRetention compares the time of each purge that no client has asked for with the policy.
func (w *world) checkRetention() {
	all := w.ledger.all()
	for _, in := range all {
		t := w.treeOf(in.id)
		if in.exists() || in.end == nil || t.purged {
			continue
		}
		keep, isLimited := w.settings.retentionOf(in.status())
		isRoot := in.id == in.root()
		if isRoot && t.delivered {
			keep = max(keep, redeliveryWindow)
		}
		if !isLimited || in.deleted.Before(in.endTimestamp.Add(keep)) {
			w.violate(purgedEarly, "%s was %s at %s, and purged at %s", in, in.status(), w.clock(in.ended), w.clock(in.deleted))
		}
		// The purge waits for the instance's last messages to its relatives.
		relatives := slices.DeleteFunc(slices.Clone(all), func(other *instance) bool { return other.root() != in.root() })
		d := delay{span: span{in.ended.Add(keep), in.deleted}, what: "the purge of " + in.String(), apps: w.appsOf(relatives)}
		if !w.settings.indexed && w.mayShareRetention(in) {
			d.from = d.from.Add(max(10*time.Second, max(keep, redeliveryWindow)/16))
		}
		if isRoot && (t.delivered || t.raisedByEvent) {
			d.from = d.from.Add(max(redeliveryWindow-keep, 0))
			d.busy = periods(slices.Concat(w.faultSpans(), w.app(in.app).asleepSpans())).extended(redeliveryTime)
		}
		if drain := w.drainOf(in); drain.to.After(in.ended.Add(keep)) {
			d.busy = append(d.busy, span{drain.from, drain.to.Add(purgeRetry)})
		}
		w.noteDelay(d)
	}
}
