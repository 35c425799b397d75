package unmatched

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"k8s.io/utils/lru"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

const (
	// maxSuspects limits the instances that are watched, and maxLoads those that one report reads from the store.
	maxSuspects, maxLoads = 1000, 20
	// maxStatuses limits the instances whose custom status is remembered.
	maxStatuses = 10_000
)

// Watcher follows the turns of one sidecar. It is safe for concurrent use, except for Recall and SetRunning.
type Watcher struct {
	Workflows, Activities Names

	load func(ctx context.Context, id string) (*record.Instance, error)
	// taken has the events that some workflow has waited for or reacted to, in lower case.
	taken    Names
	seed     maphash.Seed
	statuses *lru.Cache // the hash of each instance's custom status, unless that is empty

	// unread has the instances that Recall has yet to read, and recalled those that it has read.
	unread   []string
	recalled map[string]bool

	mu sync.Mutex
	// suspects are the instances that have got an event with another name.
	suspects map[string]*suspect
}

type suspect struct {
	// due is when its history is read next.
	due   time.Time
	found []symptom.Symptom
}

// New returns a Watcher that reads instances with load.
func New(load func(ctx context.Context, id string) (*record.Instance, error)) *Watcher {
	return &Watcher{load: load, seed: maphash.MakeSeed(), statuses: lru.New(maxStatuses), suspects: make(map[string]*suspect)}
}

// Turn takes a worker's response to a turn.
func (w *Watcher) Turn(req *protos.WorkflowRequest, res *protos.WorkflowResponse) {
	id := req.GetInstanceId()
	var end *protos.CompleteWorkflowAction
	for _, a := range res.GetActions() {
		if a.GetCompleteWorkflow() != nil {
			end = a.GetCompleteWorkflow()
		}
		if wait := a.GetCreateTimer().GetExternalEvent(); wait != nil {
			w.taken.Add(strings.ToLower(wait.GetName()), true)
		}
	}
	var raised []string
	others := 0
	for _, e := range req.GetNewEvents() {
		switch {
		case e.GetEventRaised() != nil:
			raised = append(raised, strings.ToLower(e.GetEventRaised().GetName()))
		case e.GetWorkflowStarted() == nil:
			others++
		}
		if started := e.GetExecutionStarted(); started != nil {
			w.Workflows.Add(started.GetName(), end.GetFailureDetails() == nil)
		}
	}
	raised = slices.Compact(raised)
	statusChanged := w.noteStatus(id, res.GetCustomStatus().GetValue(), end != nil)
	reacted := len(res.GetActions()) > 0 || statusChanged
	if reacted && len(raised) == 1 && others == 0 {
		w.taken.Add(raised[0], true)
	}
	unknown := slices.ContainsFunc(raised, func(name string) bool { return !w.taken.has(name) })

	w.mu.Lock()
	defer w.mu.Unlock()
	switch s := w.suspects[id]; {
	case end != nil && end.GetWorkflowStatus() != protos.OrchestrationStatus_ORCHESTRATION_STATUS_CONTINUED_AS_NEW:
		delete(w.suspects, id)
	case s != nil && s.found != nil:
		s.due = time.Now().Add(time.Second) // the turn has yet to be stored
	case s == nil && unknown && len(w.suspects) < maxSuspects:
		w.suspects[id] = &suspect{due: time.Now().Add(symptom.Patience)}
	}
}

// MeantEvent returns the awaited event of which a name is a misspelling, in lower case, or "".
func (w *Watcher) MeantEvent(name string) string { return w.taken.Meant(strings.ToLower(name)) }

// noteStatus reports whether a turn has changed the custom status, which is all that some workflows do with an event.
func (w *Watcher) noteStatus(id, status string, ended bool) bool {
	old, had := w.statuses.Get(id)
	if status == "" || ended {
		w.statuses.Remove(id)
		return had
	}
	hash := maphash.String(w.seed, status)
	w.statuses.Add(id, hash)
	return !had || old != hash
}

// Events returns one symptom for each name of an event that instances have left unconsumed.
func (w *Watcher) Events(ctx context.Context) []symptom.Symptom {
	for _, id := range w.dueSuspects() {
		instance, err := w.load(ctx, id)
		if err != nil && !errors.Is(err, record.ErrNotFound) {
			continue // the store has a symptom of its own
		}
		var found []symptom.Symptom
		cleared := true
		if err == nil {
			found, cleared = w.examine(id, instance)
		}
		w.mu.Lock()
		if cleared {
			delete(w.suspects, id)
		} else if s := w.suspects[id]; s != nil {
			s.found = found
		}
		w.mu.Unlock()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	byName := make(map[string]symptom.Symptom)
	for _, id := range slices.Sorted(maps.Keys(w.suspects)) {
		for _, s := range w.suspects[id].found {
			oldest, ok := byName[s.Name]
			if ok && !s.Since.Before(oldest.Since) {
				s = oldest
			}
			s.Count = oldest.Count + 1
			byName[s.Name] = s
		}
	}
	return slices.Collect(maps.Values(byName))
}

// dueSuspects returns the instances to read now, and gives them their next time.
func (w *Watcher) dueSuspects() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	due := slices.DeleteFunc(slices.Collect(maps.Keys(w.suspects)), func(id string) bool { return w.suspects[id].due.After(now) })
	slices.SortFunc(due, func(a, b string) int { return w.suspects[a].due.Compare(w.suspects[b].due) })
	due = due[:min(len(due), maxLoads)]
	for _, id := range due {
		w.suspects[id].due = now.Add(symptom.Patience / 2)
	}
	return due
}

// examine returns the symptoms of an instance, one for each name. cleared says that it need not be read again.
func (w *Watcher) examine(id string, instance *record.Instance) (found []symptom.Symptom, cleared bool) {
	progress := workflowhistory.ProgressOf(instance.History)
	if progress.Ended != nil {
		return nil, true
	}
	// An event may be early while the workflow has other work.
	busy := len(instance.Inbox) > 0 || progress.Suspension != nil ||
		slices.ContainsFunc(workflowhistory.OpenStepsOf(instance.History), func(e *protos.HistoryEvent) bool { return e.GetTimerCreated() == nil })
	cleared = len(instance.Inbox) == 0
	for _, u := range workflowhistory.UnconsumedEvents(instance.History) {
		name := u.Event.GetEventRaised().GetName()
		if w.taken.has(strings.ToLower(name)) || slices.ContainsFunc(found, func(s symptom.Symptom) bool { return s.Name == name }) {
			continue
		}
		meant := u.Meant
		if meant == "" {
			meant = w.MeantEvent(name)
		}
		text := fmt.Sprintf("the instance %s of the workflow %s has received it, but has not waited for it", id, progress.Started.GetExecutionStarted().GetName())
		switch {
		case meant != "":
			text += "; did you mean " + meant + "?"
		case u.Sequel != workflowhistory.NoStep:
			continue
		case busy:
			cleared = false
			continue
		}
		at := u.Event.GetTimestamp().AsTime()
		found = append(found, symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Unconsumed, Name: name}, Error: text, Since: at, Instance: id})
	}
	return found, cleared && len(found) == 0
}
