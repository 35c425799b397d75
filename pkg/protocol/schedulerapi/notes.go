package schedulerapi

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// This file is how sidecars and operators recover after the scheduler has lost data.
//
// The scheduler's store notes when its data was created or restored. The timers of a workflow that began earlier are not in it,
// so one sidecar of each app creates them again from the histories, and the store notes that too.

const (
	// maxScopes is how many scopes of an app are remembered, and maxScope the most bytes of one.
	maxScopes = 16
	maxScope  = 64
)

// ExternalPrefix begins the scheduler's keys in an etcd of the user, by default.
const ExternalPrefix = "hyperdapr/"

// CreatedNote is the note with the time at which the data was created, or recovered from one replica. The data of
// releases without notes does not have it.
const CreatedNote = "created"

// RestoredNote is the note with the time at which the data was last created or restored in any way. It is missing in
// the first data of an installation, and in that of de52dc09 and before.
const RestoredNote = "restored"

// LostWritesNote is the note with the time at which a scheduler last found that PostgreSQL lacks acknowledged writes.
const LostWritesNote = "lost-writes-v1"

// LastUsedNote has the time at which the last lease ran out, if a starting scheduler has taken the data in PostgreSQL for
// a backup. ResumedNote has the time of that start. The data has no write from between the two.
const (
	LastUsedNote = "last-used-v1"
	ResumedNote  = LastUsedNote + "-resumed"
)

// ImportedNotes and the prefix of an app's jobs form the key of the note with the time at which "dapr state import"
// last finished for the app. For that app, it counts like RestoredNote.
const ImportedNotes = "imported-v1/"

// NoteNow returns a value for CreatedNote, RestoredNote or ImportedNotes.
func NoteNow() string { return time.Now().UTC().Format(time.RFC3339Nano) }

// Notes are short texts that a scheduler's store keeps beside the jobs. The handlers of RegisterNotes call both methods
// concurrently. They may block until the context ends.
type Notes interface {
	// Note returns "" if there is none with the key.
	Note(ctx context.Context, key string) (string, error)
	SetNote(ctx context.Context, key, value string) error
}

// An NotesObserver learns how far the apps are. The handlers of RegisterNotes call it concurrently.
type NotesObserver interface {
	// Recovering says that a sidecar of the app has yet to recover. It must not block.
	Recovering(namespace, appID string)
	// Recovered says that the app has recovered from all losses until a time. It may block until the context ends.
	Recovered(ctx context.Context, namespace, appID string, until time.Time)
}

// RegisterNotes offers RecoveryService. authorize says whether the caller may act as an app; it may be nil.
func RegisterNotes(server grpc.ServiceRegistrar, notes Notes, authorize func(ctx context.Context, namespace, appID string) error, o NotesObserver) {
	s := handlers{notes, authorize, o}
	Register(server, Unary(RecoveryCheck, s.check), Unary(RecoveryDone, s.done))
}

type handlers struct {
	notes     Notes
	authorize func(ctx context.Context, namespace, appID string) error
	observer  NotesObserver
}

// NotesOf returns how the keys of the notes about a namespace's apps begin.
func NotesOf(namespace string) string { return Prefix(Job, namespace) }

// appNote is the one note about an app, in JSON: the scopes that have recovered from the data of that time.
type appNote struct {
	Created time.Time `json:"created"`
	Scopes  []string  `json:"scopes"`
}

// read returns the note about an app and its key, if the caller may act as the app.
func (h handlers) read(ctx context.Context, app ScopedApp) (note appNote, _ string, _ error) {
	key := Key{Namespace: app.Namespace, AppID: app.AppID, Name: "recovered-v1"}
	if err := key.Validate(); err != nil {
		return note, "", status.Error(codes.InvalidArgument, err.Error())
	}
	if len(app.Scope) > maxScope {
		return note, "", status.Errorf(codes.InvalidArgument, "the scope has %d bytes, and the limit is %d", len(app.Scope), maxScope)
	}
	if h.authorize != nil {
		if err := h.authorize(ctx, app.Namespace, app.AppID); err != nil {
			return note, "", status.Error(codes.PermissionDenied, status.Convert(err).Message())
		}
	}
	text, err := h.notes.Note(ctx, key.String())
	if err != nil {
		return note, "", status.Error(codes.Unavailable, err.Error())
	}
	_ = json.Unmarshal([]byte(text), &note) // without a note that can be read, the app recovers
	return note, key.String(), nil
}

func (h handlers) check(ctx context.Context, app ScopedApp) (RecoveryState, error) {
	note, _, err := h.read(ctx, app)
	if err != nil {
		return RecoveryState{}, err
	}
	var state RecoveryState
	var restored, imported time.Time
	importedNote := ImportedNotes + Prefix(Job, app.Namespace, app.AppID)
	for key, at := range map[string]*time.Time{CreatedNote: &state.Founded, RestoredNote: &restored, importedNote: &imported} {
		text, err := h.notes.Note(ctx, key)
		if err != nil {
			return RecoveryState{}, status.Error(codes.Unavailable, err.Error())
		}
		*at, _ = time.Parse(time.RFC3339Nano, text) // zero without the note
	}
	state.Created = slices.MaxFunc([]time.Time{state.Founded, restored, imported}, time.Time.Compare)
	state.Recovered = note.Created.Equal(state.Created) && slices.Contains(note.Scopes, app.Scope)
	if state.Recovered {
		h.observer.Recovered(ctx, app.Namespace, app.AppID, state.Created) // the last leader may not have stored that
	} else {
		h.observer.Recovering(app.Namespace, app.AppID)
	}
	return state, nil
}

// done may forget a scope: the oldest one, or one that is reported at the same moment. That scope recovers once more.
func (h handlers) done(ctx context.Context, req Recovered) (struct{}, error) {
	note, key, err := h.read(ctx, req.ScopedApp)
	if err != nil {
		return struct{}{}, err
	}
	if !note.Created.Equal(req.Created) {
		note = appNote{Created: req.Created}
	}
	if !slices.Contains(note.Scopes, req.Scope) {
		note.Scopes = append(note.Scopes[max(len(note.Scopes)+1-maxScopes, 0):], req.Scope)
	}
	text, err := json.Marshal(note)
	if err != nil {
		return struct{}{}, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := h.notes.SetNote(ctx, key, string(text)); err != nil {
		return struct{}{}, status.Error(codes.Unavailable, err.Error())
	}
	h.observer.Recovered(ctx, req.Namespace, req.AppID, req.Created)
	return struct{}{}, nil
}
