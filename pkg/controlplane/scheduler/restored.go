package scheduler

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// New or restored data may lack the timers of workflows, which only a sidecar can create again. So each app is active
// once after schedulerapi.RestoredNote has changed.

const (
	// wokenNotes, followed by the prefix of an app's jobs, is the key of the note with the last schedulerapi.RestoredNote for
	// which the app has run.
	wokenNotes = "woken-v1/"
	// aliveNote has a time at which a leader ran, and is written every aliveEvery. Data in which it is older than
	// longestOutage counts as restored, because a snapshot looks like an outage.
	aliveNote     = "alive"
	aliveEvery    = time.Minute
	longestOutage = 5 * time.Minute
	// longestWake ends the demand of an app whose sidecars open no stream, as older ones may.
	longestWake = 24 * time.Hour
)

// restored says which apps must still run. The engine's lock guards at, woken and imported.
type restored struct {
	// wakeFor is Options.WakeAfterRestore.
	wakeFor time.Duration
	// marking is held from the write of the note until at has its value.
	marking sync.Mutex
	at      string          // schedulerapi.RestoredNote, or empty
	woken   map[string]bool // by the prefix of the app's jobs
	// imported has the notes below schedulerapi.ImportedNotes, by their keys.
	imported map[string]string
}

// wakeState says since when an app has had no sidecar, or one that does not recover. It is zero until an autoscaler
// queries the app.
type wakeState struct {
	hasSidecar bool
	since      time.Time
}

func (k appKey) prefix() string { return schedulerapi.Prefix(schedulerapi.Job, k.namespace, k.id) }

var _ schedulerapi.NotesObserver = (*Scheduler)(nil)

// Recovering notes that a sidecar still restores the timers of an app, which therefore stays active.
func (s *Scheduler) Recovering(namespace, appID string) {
	e := s.current()
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if a := e.apps[appKey{namespace, appID}]; a != nil {
		a.wake = wakeState{}
	}
}

// Recovered ends the demand that Options.WakeAfterRestore describes, unless the data was restored after a time.
func (s *Scheduler) Recovered(ctx context.Context, namespace, appID string, until time.Time) {
	if e, err := s.serving(ctx); err == nil {
		e.setWoken(ctx, appKey{namespace, appID}, until)
	}
}

// MarkFresh says that the data which was created at a time is an installation's first, so that it wakes no app. It does
// nothing if the data has been restored since.
func (s *Scheduler) MarkFresh(ctx context.Context, created string) error {
	e, err := s.serving(ctx)
	if err != nil {
		return err
	}
	e.restored.marking.Lock()
	defer e.restored.marking.Unlock()
	if e.notes == nil || e.restored.at != created {
		return nil
	}
	if err := e.notes.DeleteNotes(ctx, schedulerapi.RestoredNote); err != nil {
		return err
	}
	e.setRestored("")
	return nil
}

// markRestored lets the sidecars of all apps recover.
func (e *engine) markRestored(ctx context.Context) error {
	if e.notes == nil {
		return nil
	}
	e.restored.marking.Lock()
	defer e.restored.marking.Unlock()
	now := schedulerapi.NoteNow()
	if err := e.notes.SetNote(ctx, schedulerapi.RestoredNote, now); err != nil {
		return status.Errorf(codes.Unavailable, "note that the jobs were restored: %v", err)
	}
	e.setRestored(now)
	return nil
}

// markImported is markRestored for one app.
func (e *engine) markImported(ctx context.Context, key appKey) error {
	if e.notes == nil {
		return nil
	}
	e.restored.marking.Lock()
	defer e.restored.marking.Unlock()
	note := schedulerapi.ImportedNotes + key.prefix()
	now := schedulerapi.NoteNow()
	if err := e.notes.SetNote(ctx, note, now); err != nil {
		return status.Errorf(codes.Unavailable, "note that the app's data was imported: %v", err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.restored.imported[note] = now
	delete(e.restored.woken, key.prefix())
	if a := e.apps[key]; a != nil {
		a.wake = wakeState{}
		a.notify()
	}
	return nil
}

func (e *engine) setRestored(at string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.restored.at, e.restored.woken = at, map[string]bool{}
	for _, a := range e.apps {
		a.wake = wakeState{}
		a.notify()
	}
}

// loadRestored returns the value of aliveNote, or zero.
func (e *engine) loadRestored(ctx context.Context) (alive time.Time, _ error) {
	if e.notes == nil {
		return alive, nil
	}
	var notes [4]map[string]string
	for i, prefix := range [...]string{schedulerapi.RestoredNote, aliveNote, wokenNotes, schedulerapi.ImportedNotes} {
		var err error
		if notes[i], err = e.notes.Notes(ctx, prefix); err != nil {
			return alive, err
		}
	}
	e.setRestored(notes[0][schedulerapi.RestoredNote])
	alive, _ = time.Parse(time.RFC3339Nano, notes[1][aliveNote]) // zero without the note
	e.mu.Lock()
	defer e.mu.Unlock()
	e.restored.imported = maps.Collect(maps.All(notes[3]))
	for key, at := range notes[2] {
		if app := strings.TrimPrefix(key, wokenNotes); at == e.restored.latest(app) {
			e.restored.woken[app] = true
		}
	}
	return alive, nil
}

// keepAlive writes aliveNote until ctx ends. last is its value from before this Run, or zero.
func (e *engine) keepAlive(ctx context.Context, last time.Time) {
	if e.notes == nil || e.restored.wakeFor == 0 {
		return
	}
	if !last.IsZero() && time.Since(last) > longestOutage {
		e.log.Warn("The data may be a snapshot, so each app is woken once to restore the timers of its workflows", "last_used", last)
		for e.markRestored(ctx) != nil && backoff.Sleep(ctx, fullDelay) {
			continue
		}
	}
	for ctx.Err() == nil {
		_ = e.notes.SetNote(ctx, aliveNote, schedulerapi.NoteNow()) // without it, the next leader at worst wakes the apps
		backoff.Sleep(ctx, aliveEvery)
	}
}

// mustWake reports whether an app that has a waiter is active because of restored data.
func (e *engine) mustWake(ctx context.Context, key appKey) bool {
	e.mu.Lock()
	a, now := e.apps[key], e.clock.Now()
	if !e.owesWake(key) {
		e.mu.Unlock()
		return false
	}
	hasSidecar := len(a.streams) > 0
	if a.wake.since.IsZero() || a.wake.hasSidecar != hasSidecar {
		a.wake = wakeState{hasSidecar, now}
	}
	waited, at := now.Sub(a.wake.since), timeOfNote(e.restored.latest(key.prefix()))
	e.mu.Unlock()

	if !hasSidecar {
		return waited < longestWake
	}
	if waited < e.restored.wakeFor {
		return true
	}
	// The app has no workflows, or its sidecars cannot recover them.
	e.setWoken(ctx, key, at)
	return false
}

// The caller of owesWake holds the lock.
func (e *engine) owesWake(key appKey) bool {
	return e.restored.wakeFor > 0 && e.restored.latest(key.prefix()) != "" && !e.restored.woken[key.prefix()]
}

// latest returns the note of the last restore or import that concerns the app with a prefix, or "".
func (r *restored) latest(app string) string {
	if imported, ok := r.imported[schedulerapi.ImportedNotes+app]; ok && timeOfNote(imported).After(timeOfNote(r.at)) {
		return imported
	}
	return r.at
}

func timeOfNote(note string) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, note) // zero without the note
	return at
}

// setWoken notes that an app has run for the data that was restored until a time.
func (e *engine) setWoken(ctx context.Context, key appKey, until time.Time) {
	e.mu.Lock()
	at := e.restored.latest(key.prefix())
	changes := e.owesWake(key) && !timeOfNote(at).After(until)
	if changes {
		e.restored.woken[key.prefix()] = true
	}
	e.mu.Unlock()
	if changes {
		_ = e.notes.SetNote(ctx, wokenNotes+key.prefix(), at) // without it, the next leader wakes the app once more
	}
}
