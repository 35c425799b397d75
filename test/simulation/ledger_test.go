package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
)

// ledger follows the commits of the state store, in the format of docs/contributing/storage-formats.md. So it also knows the
// instances that were purged, and it needs no sidecar, which would wake an app.
type ledger struct {
	history *history
	// beganWork is called after a commit that has begun an activity or a child.
	beganWork func(*instance)

	mu        sync.Mutex
	commits   []commit
	instances map[string]*instance // by app and ID
	// lost has the stories of which a restore has lost a commit.
	lost     map[string]bool
	restores []storeRestore
	slow     []slowStep
	overdue  []overdueResult
	keys     keyring
}

// overdueResult is the timeout of an activity, or a result that has come after it.
type overdueResult struct {
	instance string
	task     int32
	at       time.Time
	isLate   bool
}

type commit struct {
	at      time.Time
	changes map[string][]byte
}

// instance is what the store has, and has had, with one ID.
type instance struct {
	// app is NAMESPACE.APP.
	app, id string
	// rows has the events of the history and the inbox, and nil for the other rows.
	rows           map[string]*protos.HistoryEvent
	history, inbox []*protos.HistoryEvent
	// starts counts the instances with this ID. A continue-as-new is no start.
	starts int
	// reopened counts the ends that a retry has removed.
	reopened int
	// commits counts all, and turns those that have added more to the history than a suspension.
	commits, turns int
	// start has begun the latest execution, and end is nil before the end.
	start *protos.ExecutionStartedEvent
	end   *protos.ExecutionCompletedEvent
	// The times of commits. begun is the first turn's commit if there is a start time, and otherwise started.
	started, begun, ended, deleted time.Time
	// scheduled is the time of the last commit that has begun an activity or a child.
	scheduled time.Time
	// purges has all values that deleted has had.
	purges []time.Time
	// endTimestamp is the time in the last event, from which the retention counts.
	endTimestamp time.Time
	// open has the times since which steps are due. Each commit replaces it.
	open map[openStep]time.Time
	// consumed has the events that the instances of an entity have consumed.
	consumed []string
	// incarnations has one item for each of the starts.
	incarnations []incarnation
}

func (in *instance) String() string { return in.app + "/" + in.id }

func (in *instance) exists() bool {
	_, exists := in.rows["metadata"]
	return exists
}

func (in *instance) status() string {
	if in.end == nil {
		return "unfinished"
	}
	return strings.TrimPrefix(in.end.GetWorkflowStatus().String(), "ORCHESTRATION_STATUS_")
}

// shownStatus is the status that the API must give.
func (in *instance) shownStatus() string {
	switch {
	case in.end != nil:
		return in.status()
	case isSuspended(in.history) || len(in.history) == 0 && isSuspended(in.inbox):
		return "SUSPENDED"
	case len(in.history) == 0:
		return "PENDING"
	}
	return "RUNNING"
}

func isSuspended(events []*protos.HistoryEvent) bool {
	for _, e := range slices.Backward(events) {
		if e.GetExecutionSuspended() != nil || e.GetExecutionResumed() != nil {
			return e.GetExecutionSuspended() != nil
		}
	}
	return false
}

func (in *instance) execution() string {
	return in.start.GetWorkflowInstance().GetExecutionId().GetValue()
}

func (in *instance) life() span {
	if in.end == nil {
		return span{from: in.started}
	}
	return span{in.started, in.ended}
}

// parent returns the ID of the instance's parent, or "".
func (in *instance) parent() string { return in.id[:max(strings.LastIndex(in.id, "_"), 0)] }

// root returns the ID of the instance that a client or a job has started.
func (in *instance) root() string {
	root, _, _ := strings.Cut(in.id, "_")
	return root
}

// readTables derives the history and the inbox from the rows.
func (in *instance) readTables() {
	in.history, in.inbox = nil, nil
	for _, key := range slices.Sorted(maps.Keys(in.rows)) {
		switch table, _, _ := strings.Cut(key, "-"); table {
		case "history":
			in.history = append(in.history, in.rows[key])
		case "inbox":
			in.inbox = append(in.inbox, in.rows[key])
		}
	}
}

// Committed implements statetest.Watcher.
func (l *ledger) Committed(changes map[string][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := commit{time.Now(), l.keys.decrypt(l.history, changes)}
	l.commits = append(l.commits, c)
	in, before, summary := l.apply(c)
	if in == nil {
		return
	}
	l.history.note("store", "%s: %s", in, summary)
	checkChange(l.history, &before, in)
	checkHistory(l.history, in)
	if isFailedRun(in.id) {
		return
	}
	l.checkFailedRun(&before, in)
	l.followSteps(in)
	if slices.ContainsFunc(in.addedTo(&before), beginsWork) {
		l.beganWork(in)
	}
	for _, e := range in.addedTo(&before) {
		isLate := strings.Contains(e.GetTaskCompleted().GetResult().GetValue(), tooLate)
		if isLate || e.GetTaskFailed().GetFailureDetails().GetErrorType() == timeoutType {
			l.overdue = append(l.overdue, overdueResult{in.id, onceOnly(e).(int32), c.at, isLate})
		}
	}
}

func beginsWork(e *protos.HistoryEvent) bool {
	return e.GetTaskScheduled() != nil || e.GetChildWorkflowInstanceCreated() != nil
}

// addedTo returns the events of the history that an earlier state of the instance has lacked.
func (in *instance) addedTo(before *instance) []*protos.HistoryEvent {
	if before.execution() != in.execution() {
		return in.history
	}
	return in.history[min(len(before.history), len(in.history)):]
}

func (l *ledger) overdueResults() []overdueResult {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.overdue)
}

// hasLostCommits reports whether a restore has lost one of any instance in the story of an instance.
func (l *ledger) hasLostCommits(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost[storyOf(id)]
}

// Backup implements statetest.Watcher. Its result forgets all later commits.
func (l *ledger) Backup() (restore func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := slices.Clip(l.commits)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		former := l.instances
		l.restores = append(l.restores, storeRestore{time.Now(), former})
		l.keys.marked = nil
		l.commits, l.instances = kept, map[string]*instance{}
		for _, c := range kept {
			l.apply(c)
		}
		for key, in := range former {
			if restored := l.instances[key]; restored == nil || restored.commits != in.commits {
				l.lost[storyOf(in.id)] = true
			}
		}
	}
}

// apply returns the instance that a commit has changed, or nil, and its earlier state without the rows. It needs mu.
func (l *ledger) apply(c commit) (in *instance, before instance, summary string) {
	var existed bool
	var written []string
	for _, key := range slices.Sorted(maps.Keys(c.changes)) {
		parts := strings.Split(key, "||") // the app, the actor type, the ID and the row
		app, isWorkflow := strings.CutSuffix(strings.TrimPrefix(parts[1], "dapr.internal."), ".workflow")
		if !isWorkflow {
			return nil, before, ""
		}
		if in == nil {
			in = l.instance(app, parts[2])
			existed, before = in.exists(), *in
			before.rows = nil
		}
		if event := in.setRow(parts[3], c.changes[key]); event != nil {
			written = append(written, describe(parts[3], event))
		}
	}
	in.readTables()
	in.follow(existed, c.at)
	in.countTurn(&before, c.at)
	in.followIncarnation(&before, c.at)
	if isEntity(in.id) {
		in.consumed = slices.Concat(in.consumed, consumedIn(in.addedTo(&before)), in.ignoredSince(&before))
	}
	if !in.exists() {
		return in, before, "deleted"
	}
	return in, before, strings.Join(slices.DeleteFunc(written, func(s string) bool { return s == "" }), ", ")
}

func (l *ledger) instance(app, id string) *instance {
	key := app + "/" + id
	if l.instances[key] == nil {
		l.instances[key] = &instance{app: app, id: id, rows: map[string]*protos.HistoryEvent{}}
	}
	return l.instances[key]
}

// setRow returns the row's event, if it has one.
func (in *instance) setRow(name string, value []byte) (event *protos.HistoryEvent) {
	if value == nil {
		delete(in.rows, name)
		return nil
	}
	if strings.HasPrefix(name, "history-") || strings.HasPrefix(name, "inbox-") {
		event = new(protos.HistoryEvent)
		if err := proto.Unmarshal(value, event); err != nil {
			panic(fmt.Sprintf("the row %s of %s: %v", name, in, err))
		}
	}
	in.rows[name] = event
	return event
}

// follow notes the start, the end or the deletion that a commit has caused.
func (in *instance) follow(existed bool, at time.Time) {
	if !in.exists() {
		if existed {
			in.deleted, in.purges = at, append(in.purges, at)
		}
		return
	}
	var end *protos.ExecutionCompletedEvent
	for _, event := range in.rows {
		if started := event.GetExecutionStarted(); started != nil {
			in.start = started
		}
		if completed := event.GetExecutionCompleted(); completed != nil {
			end, in.endTimestamp = completed, event.GetTimestamp().AsTime()
		}
	}
	if in.end != nil && end == nil && in.endsWithRetry() {
		in.reopened++
		in.end = nil
	}
	// Each write of a row decodes a new event, and an end is written once.
	if replaced := in.end != nil && end != in.end; !existed || replaced {
		in.starts++
		in.started, in.begun, in.end = at, time.Time{}, nil
	}
	if in.end == nil && end != nil {
		in.end, in.ended = end, at
	}
}

func (in *instance) countTurn(before *instance, at time.Time) {
	in.commits++
	if slices.ContainsFunc(in.addedTo(before), func(e *protos.HistoryEvent) bool {
		return e.GetWorkflowStarted() == nil && e.GetExecutionSuspended() == nil
	}) {
		in.turns++
	}
	if in.begun.IsZero() && (len(in.history) > 0 || in.start.GetScheduledStartTimestamp() == nil) {
		in.begun = at
	}
	if slices.ContainsFunc(in.addedTo(before), beginsWork) {
		in.scheduled = at
	}
}

// find is findStored without the failed runs of entities, which never ran under their IDs, and the instances that a forced purge
// has kept from ending.
func (l *ledger) find(matches func(*instance) bool) []*instance {
	return l.findStored(func(in *instance) bool { return !isFailedRun(in.id) && !in.wasPurgedByForce() && matches(in) })
}

// findStored returns copies of the matching instances, in the order of their IDs.
func (l *ledger) findStored(matches func(*instance) bool) (found []*instance) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, in := range l.instances {
		if in.starts > 0 && matches(in) {
			copied := *in
			copied.rows = maps.Clone(in.rows)
			found = append(found, &copied)
		}
	}
	slices.SortFunc(found, func(a, b *instance) int { return strings.Compare(a.id, b.id) })
	return found
}

func (l *ledger) all() []*instance { return l.find(func(*instance) bool { return true }) }

// get returns nil if the store has never had the instance.
func (l *ledger) get(id string) *instance {
	if found := l.findStored(func(in *instance) bool { return in.id == id }); len(found) > 0 {
		return found[0]
	}
	return nil
}

// describe returns the words for an event in the history of the run, or "" if it tells nothing.
func describe(row string, e *protos.HistoryEvent) string {
	_, text, _ := strings.Cut(fmt.Sprintf("%T", e.GetEventType()), "_")
	switch {
	case e.GetWorkflowStarted() != nil:
		return ""
	case e.GetTimerCreated() != nil:
		text += fmt.Sprint(" ", e.GetEventId(), " for ", e.GetTimerCreated().GetFireAt().AsTime().Format("15:04:05.000"))
	case e.GetTimerFired() != nil:
		text += fmt.Sprint(" ", e.GetTimerFired().GetTimerId())
	case e.GetTaskCompleted() != nil:
		text += fmt.Sprint(" ", e.GetTaskCompleted().GetTaskScheduledId())
	case e.GetTaskFailed() != nil:
		text += fmt.Sprint(" ", e.GetTaskFailed().GetTaskScheduledId())
	case e.GetExecutionCompleted() != nil:
		text += fmt.Sprint(" ", e.GetExecutionCompleted().GetWorkflowStatus())
	case e.GetEventId() >= 0:
		text += fmt.Sprint(" ", e.GetEventId())
	}
	if strings.HasPrefix(row, "inbox-") {
		text += " (inbox)"
	}
	return text
}
