package simulation

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// The rules of the invariants of docs/contributing/simulation.md. The stories check those that concern their own requests.
var (
	// 1. What was acknowledged was handled, or is a dead letter. What was refused has had no effect.
	notHandled          = rule{1, "an acknowledged job, reminder or event was not handled"}
	notStarted          = rule{1, "an acknowledged workflow has not started"}
	notTerminated       = rule{1, "a termination has not reached an instance"}
	notPublished        = rule{1, "a lifecycle event is missing"}
	refusedButDone      = rule{1, "a refused request has taken effect"}
	requestsFail        = rule{1, "requests still fail after the faults"}
	wrongStatus         = rule{1, "a request has got a status that neither a fault nor the model explains"}
	notStored           = rule{1, "an acknowledged request is not in the store"}
	notSuspended        = rule{1, "a suspended instance has gone on"}
	wrongLifecycleEvent = rule{1, "a lifecycle event disagrees with its instance"}
	notProtected        = rule{1, "unfinished work has no recovery reminder"}
	sidecarFailed       = rule{1, "a sidecar has ended by itself"}

	// 2. What is promised once has happened once. Timers fire in order, and never early.
	startedTwice     = rule{2, "an instance has started twice"}
	recordedTwice    = rule{2, "a history has a result or an event twice"}
	publishedTwice   = rule{2, "a lifecycle event has two IDs"}
	firedEarly       = rule{2, "a timer, job, reminder or delayed event has fired early"}
	historyRewritten = rule{2, "a commit has changed the past of a history"}
	attemptRepeated  = rule{2, "an attempt of an activity has run twice without a fault"}
	startedEarly     = rule{2, "an instance has begun before its start time"}
	wrongTimeout     = rule{2, "an activity has timed out too early, or not at all"}
	firedUnordered   = rule{2, "timers have not fired in the order of their due times"}

	// 3. Every workflow ends with the result of the model, within a bound.
	notEnded    = rule{3, "a workflow has not ended"}
	late        = rule{3, "work was late without a reason"}
	wrongResult = rule{3, "a workflow has ended with a wrong result"}

	// 4. Nothing is kept for finished work, and lists agree with the rows.
	jobsLeft        = rule{4, "the scheduler keeps a job for finished work"}
	jobsPileUp      = rule{4, "the scheduler has more than a few jobs for one instance"}
	rowsLeft        = rule{4, "the store keeps rows that should be gone"}
	neverSleeps     = rule{4, "an app has demand without end"}
	goroutineLeft   = rule{4, "a goroutine has outlived its process"}
	timeStandsStill = rule{3, "virtual time stands still"}
	listMisses      = rule{4, "a paged list misses or repeats an instance"}
	purgedEarly     = rule{4, "an instance was purged before its time"}
	wrongInstance   = rule{4, "the API shows an instance other than the rows do"}
	listDisagrees   = rule{4, "a list disagrees with the rows"}

	// 5. No app or namespace is stopped by another one's load.
	limitExceeded   = rule{5, "a concurrency limit was exceeded"}
	heldUpByCrashes = rule{5, "a task that kills its worker has held up a healthy one"}
	crowdedOut      = rule{5, "a namespace within its share was refused"}
	quotaExceeded   = rule{5, "a namespace has exceeded its quota"}
	heldUp          = rule{5, "an app's work was held up without a fault"}
)

// maxJobsOfInstance allows an instance one reminder for its timers and one for its recovery, each with its successor.
const maxJobsOfInstance = 4

// checkChange runs after each commit. A history only grows until its execution is replaced or retried, so a second writer shows here.
func checkChange(h *history, before, in *instance) {
	same := func(a, b *protos.HistoryEvent) bool { return a == b || proto.Equal(a, b) }
	old := before.history
	// The purge of an unreadable instance takes several transactions, of which the first empties it.
	isEmptied := len(old) > 0 && len(in.history) == 0 && before.execution() == in.execution()
	switch {
	case !in.exists() || isEmptied:
		if before.starts > 0 && before.end == nil && !isReused(in.id) {
			h.violate(purgedEarly, "%s has not ended", in)
		}
	case in.isRetryOf(before):
		if before.execution() != in.execution() || !slices.EqualFunc(keptByRetry(old), keptByRetry(in.history[:len(in.history)-1]), same) {
			h.violate(historyRewritten, "the retry of %s has removed more than failures", in)
		}
	case before.execution() == in.execution() && (len(in.history) < len(old) || !slices.EqualFunc(old, in.history[:len(old)], same)):
		h.violate(historyRewritten, "%s had %d events, and has %d", in, len(old), len(in.history))
	case before.end != nil && in.end == before.end && len(in.history) > len(old):
		h.violate(historyRewritten, "%s has grown after its end", in)
	}
}

// checkHistory runs after each commit of an instance.
func checkHistory(h *history, in *instance) {
	open := map[int32]*protos.HistoryEvent{} // the timers
	seen := map[any]bool{}
	for _, e := range in.history {
		if key := onceOnly(e); key != nil {
			if seen[key] {
				h.violate(recordedTwice, "%s: %.400s", in, e)
			}
			seen[key] = true
		}
		if e.GetTimerCreated() != nil {
			open[e.GetEventId()] = e
		}
		if e.GetTimerFired() == nil {
			continue
		}
		id := e.GetTimerFired().GetTimerId()
		due := open[id].GetTimerCreated().GetFireAt().AsTime()
		delete(open, id)
		if due.After(time.Now()) {
			h.violate(firedEarly, "%s: timer %d is due at %s", in, id, h.clock(due))
		}
		for other, created := range open {
			// A turn can create an overdue timer while a later one fires.
			existed := created.GetTimestamp().AsTime().Before(e.GetTimestamp().AsTime())
			if otherDue := created.GetTimerCreated().GetFireAt().AsTime(); existed && otherDue.Before(due) {
				h.violate(firedUnordered, "%s: timer %d of %s has fired before timer %d of %s", in, id, h.clock(due), other, h.clock(otherDue))
			}
		}
	}
}

// checkProtection runs after a commit that has begun an activity or a child. If all replicas died now, only a recovery
// reminder would wake the app. No result shows its absence while a replica is left to scan the store.
func (w *world) checkProtection(in *instance) {
	if !w.isFaultless(time.Now()) {
		return
	}
	own, shared := in.app+".workflow||"+in.id+"||recover-", in.app+".sweeper||"
	exists := false
	_ = w.schedulerData.Load().Load(context.Background(), func(key, _ []byte) error {
		text := string(key)
		exists = exists || strings.Contains(text, own) || strings.Contains(text, shared) && strings.Contains(text, "||recover-")
		return nil
	})
	if !exists {
		w.violate(notProtected, "%s", in)
	}
}

// onceOnly returns the step that an event ends, or the payload of a raised event. It is nil for other events.
func onceOnly(e *protos.HistoryEvent) any {
	switch {
	case e.GetTimerFired() != nil:
		return e.GetTimerFired().GetTimerId()
	case e.GetTaskCompleted() != nil:
		return e.GetTaskCompleted().GetTaskScheduledId()
	case e.GetTaskFailed() != nil:
		return e.GetTaskFailed().GetTaskScheduledId()
	case e.GetChildWorkflowInstanceCompleted() != nil:
		return e.GetChildWorkflowInstanceCompleted().GetTaskScheduledId()
	case e.GetChildWorkflowInstanceFailed() != nil:
		return e.GetChildWorkflowInstanceFailed().GetTaskScheduledId()
	case e.GetEventRaised() != nil:
		return e.GetEventRaised().GetInput().GetValue()
	}
	return nil
}

// outstanding returns the work that has yet to be done, with or without what takes hours.
func (w *world) outstanding(withHours bool) (all []violation) {
	add := func(r rule, appName, detail string) {
		if w.loaded != nil && appName != w.loaded.name() && len(w.outages) == 0 {
			r = heldUp
		}
		all = append(all, violation{r, detail})
	}
	w.mu.Lock()
	expectations := slices.Clone(w.expectations)
	w.mu.Unlock()
	for _, e := range expectations {
		if missing := e.unmet(); missing != "" {
			add(e.rule, e.app.name(), missing)
		}
	}
	published := w.lifecycleEvents()
	for _, in := range w.ledger.all() {
		if in.end == nil && (withHours || !w.treeOf(in.id).program.takesHours()) {
			add(notEnded, in.app, in.String())
		}
		if child := w.missingChild(in); child != "" {
			add(notStarted, in.app, "the child "+child)
		}
		if missing := w.missingLifecycleEvent(in, published[in.id]); missing != "" {
			add(notPublished, in.app, missing)
		}
	}
	return all
}

// missingChild returns the ID of a child that an instance has called for and that has not started, or "". No result
// shows that if the instance does not await it. A terminated instance leaves a record of each child too, or a late start
// would run it. A restore can lose that record.
func (w *world) missingChild(in *instance) string {
	if w.treeOf(in.id).terminated && w.ledger.hasLostCommits(in.id) {
		return ""
	}
	for _, e := range in.history {
		if id := e.GetChildWorkflowInstanceCreated().GetInstanceId(); id != "" && w.ledger.get(id) == nil && !w.isRememberedAsEnded(id) {
			return id
		}
	}
	return ""
}

// isRememberedAsEnded reports whether an instance has ended just before a restore under running sidecars. Its sidecar
// then responds to the parent's repeated start with the result, and the instance does not run again.
func (w *world) isRememberedAsEnded(id string) bool {
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	for _, r := range w.ledger.restores {
		for _, in := range r.former {
			if in.id == id && in.end != nil && r.at.Sub(in.ended) < staleTime {
				return w.restoredLive.Load()
			}
		}
	}
	return false
}

// checkResults compares the instances that have ended with the model.
func (w *world) checkResults() {
	for _, in := range w.ledger.all() {
		w.checkKey(in)
		t := w.treeOf(in.id)
		// A purge ends deduplication, and then a restored keeper delivers the start again.
		root := w.ledger.get(in.root())
		redelivered := t.delivered && root != nil && root.starts > 1 && !root.deleted.IsZero() &&
			w.anyOutage(func(o outage) bool { return o.repeats && o.backup.Before(root.deleted) })
		// A commit that a restore has lost may still start its child, or terminate one.
		lostCommitsAct := w.restoredLive.Load() && w.ledger.hasLostCommits(in.id)
		starts := in.starts - w.timesRecordedAgain(in)
		mayRepeat := isEntity(in.id) || isReused(in.id) || in.isPurgedPayout() || redelivered || w.mayRestartLate(in) || lostCommitsAct && in.id != in.root() && starts == 2
		if starts > 1 && !mayRepeat {
			w.violate(startedTwice, "%s", in)
		}
		if in.end == nil || in.awaitsRerun() || in.awaitsRetry() || t.terminated && in.status() == "TERMINATED" {
			continue
		}
		p := t.program
		if in.id != in.root() { // its parent's result depends on it, and shows a wrong input
			p = program{}
			_ = json.Unmarshal([]byte(in.start.GetInput().GetValue()), &p)
		}
		got, want := in.end.GetResult().GetValue(), toJSON(p.result())
		if p.Fails {
			got, want = in.status()+" "+in.end.GetFailureDetails().GetErrorMessage(), "FAILED "+plannedFailure+p.result()
		}
		childFailed := strings.Contains(got, "already exists") || t.terminated && strings.Contains(got, "error: ")
		if got != want && !(lostCommitsAct && childFailed) {
			w.violate(wrongResult, "%s is %s with %s %v, not with %s", in, in.status(), got, in.end.GetFailureDetails(), want)
		}
	}
}

// mayRestartLate reports whether an instance, or an ancestor, has started again after a purge during which a fault may
// have held a copy of its start.
func (w *world) mayRestartLate(in *instance) bool {
	for ; in != nil; in = w.ledger.get(in.parent()) {
		if in.starts > 1 && slices.ContainsFunc(in.purges, func(at time.Time) bool {
			return w.anyOutage(func(o outage) bool { return o.holdsMessages && span{o.began, o.ended}.overlaps(span{at, at}) })
		}) {
			return true
		}
	}
	return false
}

// checkJobCounts may run at any time after the faults.
func (w *world) checkJobCounts() {
	names := map[string][]string{}
	for _, job := range w.jobs() {
		id := job.Key.ActorID
		names[id] = append(names[id], job.Key.Name)
	}
	for _, in := range w.ledger.all() {
		if len(names[in.id]) > maxJobsOfInstance+w.strandedAlarms(in.id) {
			w.violate(jobsPileUp, "%s has %d: %.300s", in, len(names[in.id]), strings.Join(names[in.id], " "))
		}
	}
}

// isLeftover reports whether an event should be gone from the inbox of an instance that has ended. A failed one keeps what
// a retry needs: late successes, failures of activities and raised events, or a termination, and a suspension that marks them as idle.
func (in *instance) isLeftover(e *protos.HistoryEvent) bool {
	isMark := func(e *protos.HistoryEvent) bool { return e.GetExecutionSuspended() != nil }
	isResult := e.GetTaskCompleted() != nil || e.GetTaskFailed() != nil || e.GetChildWorkflowInstanceCompleted() != nil
	isForRetry := isResult || isMark(e) || e.GetEventRaised() != nil || e.GetExecutionTerminated() != nil
	return in.status() != "FAILED" || !isForRetry || !slices.ContainsFunc(in.inbox, isMark)
}

// checkLeftovers runs when all work has long been finished.
func (w *world) checkLeftovers() {
	stranded := map[string]int{} // by instance
	for _, job := range w.jobs() {
		stranded[job.Key.ActorID]++
		isAlarm := strings.HasSuffix(job.Key.ActorType, ".workflow") && strings.Contains(job.Key.Name, "-next-") && job.Next.After(time.Now())
		if excused := isAlarm && stranded[job.Key.ActorID] <= w.strandedAlarms(job.Key.ActorID); !excused && !w.distantJobs[job.Key.Name] {
			w.violate(jobsLeft, "%s, due at %s", job.Key, job.Next)
		}
	}
	for _, in := range w.ledger.all() {
		_, expires := w.settings.retentionOf(in.status())
		mayStay := in.exists() && !expires
		if len(in.rows) > 0 && !mayStay || slices.ContainsFunc(in.inbox, in.isLeftover) {
			w.violate(rowsLeft, "%s has %s", in, slices.Sorted(maps.Keys(in.rows)))
		}
	}
}

// checkList compares the list of an app with the rows, when nothing changes any more.
func (w *world) checkList(a *app) {
	instances := w.ledger.findStored(func(in *instance) bool { return in.app == a.name() })
	if len(instances) == 0 {
		return
	}
	s := &story{dice: w.noise, world: w, app: a, id: "check"}
	if all, _, _ := s.readList(workflowapi.Query{Name: "another"}, 0); len(all) > 0 {
		w.violate(listDisagrees, "%s lists %s under another name", a.name(), all[0].ID)
	}
	queries := []workflowapi.Query{{}, {Statuses: []string{pick(s.dice, "COMPLETED", "FAILED", "TERMINATED")}}}
	for _, q := range append(queries, s.queriesByKey(instances)...) {
		q.Limit = 10
		stored := map[string]string{}
		for _, in := range instances {
			if in.exists() && w.matches(q, in) {
				stored[in.id] = in.status()
			}
		}
		all, total, complete := s.readList(q, 0)
		listed := map[string]string{}
		for _, in := range all {
			listed[in.ID] = in.Status
			hasFinished := strings.Contains(in.CustomStatus, lastCustomStatus)
			if row := w.ledger.get(in.ID); row != nil && (in.Name != workflowOf(in.ID) || in.Parent != row.parent() || in.Key != w.keyOf(in.ID) || hasFinished == (in.Status == "TERMINATED")) {
				w.violate(wrongInstance, "%s lists %+v", a.name(), in)
			}
		}
		if !complete || !maps.Equal(listed, stored) || total != len(stored) || len(all) != len(stored) {
			w.violate(listDisagrees, "%s lists for %s %v with the total %d, and the rows have %v", a.name(), q.Values().Encode(), listed, total, stored)
		}
	}
}
