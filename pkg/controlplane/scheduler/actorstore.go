package scheduler

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// maxAcceptedStores is how many stores of an app with scopes are remembered.
const maxAcceptedStores = 16

// storeNote says which actor store an app's reminders belong to. It is stored as JSON.
type storeNote struct {
	// Stores has the ID of that store. With scopes, it has the stores that need no data from the others.
	Stores []string `json:"stores"`
	// Left says that the app has run with another store while it had reminders. These fire anyway, so the
	// reminders alone would soon not show the switch any more.
	Left bool `json:"left,omitempty"`
}

func storeNoteKey(o stateapi.Owner) schedulerapi.Key {
	return schedulerapi.Key{Namespace: o.Namespace, AppID: o.AppID, Name: "store-v1"}
}

func (a appEntries) readStoreNote(ctx context.Context) (note storeNote, _ error) {
	if a.engine.notes == nil {
		return note, nil
	}
	key := storeNoteKey(a.Owner).String()
	notes, err := a.engine.notes.Notes(ctx, key)
	if err != nil {
		return note, status.Errorf(codes.Unavailable, "read which actor store the app has: %v", err)
	}
	_ = json.Unmarshal([]byte(notes[key]), &note) // without a note that can be read, the next store gets the reminders
	return note, nil
}

func (a appEntries) writeStoreNote(ctx context.Context, note storeNote) error {
	text, err := json.Marshal(note)
	if err == nil && a.engine.notes != nil {
		err = a.engine.notes.SetNote(ctx, storeNoteKey(a.Owner).String(), string(text))
	}
	if err != nil {
		return status.Errorf(codes.Unavailable, "note which actor store the app has: %v", err)
	}
	return nil
}

// switched reports whether the app has left timers or reminders with another store.
func (a appEntries) switched(note storeNote) bool {
	switch {
	case slices.Contains(note.Stores, a.StoreID):
		return false
	case a.Scoped:
		inMemory := schedulerapi.StoreScope("memory") // such a store leaves no data to move
		return a.hasReminders(func(scope string) bool { return scope != a.Scope && scope != inMemory })
	case len(note.Stores) == 0:
		return false
	}
	return note.Left || a.hasReminders(func(string) bool { return true })
}

func (a appEntries) hasReminders(inScope func(string) bool) bool {
	return a.hasRemindersOf(func(t typeOwner) bool { return t.neutral != neutralDelayed && inScope(t.scope) })
}

// hasRemindersOf looks only at the first reminder of each actor type, so its cost does not grow with their number.
func (a appEntries) hasRemindersOf(matches func(typeOwner) bool) bool {
	prefix := schedulerapi.Prefix(schedulerapi.Reminder, a.Namespace)
	for after := ""; ; {
		var first *entry
		for first = range a.engine.scan(prefix, after) {
			break
		}
		if first == nil {
			return false
		}
		if t := a.ownerOf(first.routeKey()); a.owns(t, first) && matches(t) {
			return true
		}
		after = max(first.key, first.routeKey()+"\xff") // no UTF-8 has this byte
	}
}

func (s *Scheduler) bindStore(ctx context.Context, call stateapi.BindCall) (binding stateapi.Binding, _ error) {
	a, err := s.entriesOf(ctx, call.Owner)
	if err != nil {
		return binding, err
	}
	old, err := a.readStoreNote(ctx)
	if err != nil {
		return binding, err
	}
	own := storeNote{Stores: []string{a.StoreID}}
	if call.Imported {
		if a.StoreID == "" { // A restore has not opened the store, so the next one gets the reminders.
			own = storeNote{}
		}
		if err := a.writeStoreNote(ctx, own); err != nil {
			return binding, err
		}
		return binding, a.engine.markImported(ctx, appKey{a.Namespace, a.AppID})
	}
	binding.Switched = !call.Accepted && a.switched(old)
	note := old
	switch {
	case a.StoreID == "":
	case !a.Scoped && binding.Switched:
		note.Left = true
	case !a.Scoped:
		note = own
	case call.Accepted && !slices.Contains(old.Stores, a.StoreID):
		note.Stores = slices.Concat(own.Stores, old.Stores[:min(len(old.Stores), maxAcceptedStores-1)])
	}
	if note.Left == old.Left && slices.Equal(note.Stores, old.Stores) {
		return binding, nil
	}
	// The app's reminders wait for this response, and they must fire even if the scheduler's disk is full.
	err = a.writeStoreNote(ctx, note)
	hasReturned := old.Left && slices.Contains(old.Stores, a.StoreID)
	if hasReturned { // the timers that have fired against the other store must be created again
		err = errors.Join(err, a.engine.markImported(ctx, appKey{a.Namespace, a.AppID}))
	}
	if err != nil {
		a.engine.log.Warn("A change of an app's actor store may go unnoticed", "namespace", a.Namespace, "app_id", a.AppID, "error", err)
	}
	return binding, nil
}
