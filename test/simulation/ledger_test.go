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

// ledger follows the commits of the state store, in the format of docs/storage-formats.md. So it also knows the
// instances that were purged, and it needs no sidecar, which would wake an app.
type ledger struct {
	history *history

	mu        sync.Mutex
	commits   []commit
	instances map[string]*instance // by app and ID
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
	rows map[string]*protos.HistoryEvent
	// starts counts the instances with this ID. A continue-as-new is no start.
	starts int
	// input is that of the latest execution, and end is nil before the end.
	input                   string
	end                     *protos.ExecutionCompletedEvent
	started, ended, deleted time.Time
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

// root returns the ID of the instance that a client or a job has started.
func (in *instance) root() string {
	root, _, _ := strings.Cut(in.id, "_")
	return root
}

// events returns the history or the inbox.
func (in *instance) events(table string) (events []*protos.HistoryEvent) {
	for _, key := range slices.Sorted(maps.Keys(in.rows)) {
		if strings.HasPrefix(key, table+"-") {
			events = append(events, in.rows[key])
		}
	}
	return events
}

// Committed implements statetest.Watcher.
func (l *ledger) Committed(changes map[string][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := commit{time.Now(), changes}
	l.commits = append(l.commits, c)
	if in, summary := l.apply(c); in != nil {
		l.history.note("store", "%s: %s", in, summary)
		checkHistory(l.history, in)
	}
}

// Backup implements statetest.Watcher. Its result forgets all later commits.
func (l *ledger) Backup() (restore func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := slices.Clip(l.commits)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.commits = kept
		clear(l.instances)
		for _, c := range kept {
			l.apply(c)
		}
	}
}

// apply returns the instance that a commit has changed, or nil. It needs mu.
func (l *ledger) apply(c commit) (in *instance, summary string) {
	var existed bool
	var written []string
	for _, key := range slices.Sorted(maps.Keys(c.changes)) {
		parts := strings.Split(key, "||") // the app, the actor type, the ID and the row
		app, isWorkflow := strings.CutSuffix(strings.TrimPrefix(parts[1], "dapr.internal."), ".workflow")
		if !isWorkflow {
			return nil, ""
		}
		if in == nil {
			in = l.instance(app, parts[2])
			existed = in.exists()
		}
		if event := in.setRow(parts[3], c.changes[key]); event != nil {
			written = append(written, describe(parts[3], event))
		}
	}
	in.follow(existed, c.at)
	if !in.exists() {
		return in, "deleted"
	}
	return in, strings.Join(slices.DeleteFunc(written, func(s string) bool { return s == "" }), ", ")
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
			in.deleted = at
		}
		return
	}
	var end *protos.ExecutionCompletedEvent
	for _, event := range in.rows {
		if started := event.GetExecutionStarted(); started != nil {
			in.input = started.GetInput().GetValue()
		}
		if completed := event.GetExecutionCompleted(); completed != nil {
			end = completed
		}
	}
	// Each write of a row decodes a new event, and an end is written once.
	if replaced := in.end != nil && end != in.end; !existed || replaced {
		in.starts++
		in.started, in.end = at, nil
	}
	if in.end == nil && end != nil {
		in.end, in.ended = end, at
	}
}

// find returns copies of the matching instances, in the order of their IDs.
func (l *ledger) find(matches func(*instance) bool) (found []*instance) {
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
	if found := l.find(func(in *instance) bool { return in.id == id }); len(found) > 0 {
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
