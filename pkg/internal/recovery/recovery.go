// Package recovery is how sidecars and operators recover after the scheduler has lost data.
//
// The scheduler's store notes when its data was created. The timers of a workflow that began earlier are not in it,
// so one sidecar of each app creates them again from the histories, and the store notes that too.
package recovery

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/internal/grpcjson"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

const service = "dapr.scheduler.recovery.v1.Recovery"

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

// Now returns a value for CreatedNote.
func Now() string { return time.Now().UTC().Format(time.RFC3339Nano) }

// Notes are short texts that a scheduler's store keeps beside the jobs. The handlers of Register call both methods
// concurrently. They may block until the context ends.
type Notes interface {
	// Note returns "" if there is none with the key.
	Note(ctx context.Context, key string) (string, error)
	SetNote(ctx context.Context, key, value string) error
}

// App names the workflows of an app in one state store.
type App struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// Scope is empty unless the app id is used with several stores.
	Scope string `json:"scope,omitempty"`
}

// State is the answer of Check.
type State struct {
	// Created is the value of CreatedNote, or zero.
	Created time.Time `json:"created,omitzero"`
	// Recovered says that the app has called Done for this data.
	Recovered bool `json:"recovered"`
}

type done struct {
	App
	Created time.Time `json:"created,omitzero"`
}

// Register offers Check and Done on a server. authorize says whether the caller may act as an app; it may be nil.
func Register(server grpc.ServiceRegistrar, notes Notes, authorize func(ctx context.Context, namespace, appID string) error) {
	s := handlers{notes, authorize}
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: service,
		Methods:     []grpc.MethodDesc{grpcjson.Method(service, "Check", s.check), grpcjson.Method(service, "Done", s.done)},
	}, nil)
}

// Check asks whether an app must recover. The schedulers of Dapr and of earlier releases answer Unimplemented.
func Check(ctx context.Context, conn grpc.ClientConnInterface, app App) (State, error) {
	return grpcjson.Call[State](ctx, conn, service, "Check", app)
}

// Done reports that an app has recovered. created is that of Check, so the report does not count for newer data.
func Done(ctx context.Context, conn grpc.ClientConnInterface, app App, created time.Time) error {
	_, err := grpcjson.Call[struct{}](ctx, conn, service, "Done", done{app, created})
	return err
}

type handlers struct {
	notes     Notes
	authorize func(ctx context.Context, namespace, appID string) error
}

// NotesOf returns how the keys of the notes about a namespace's apps begin.
func NotesOf(namespace string) string { return schedulerapi.Prefix(schedulerapi.Job, namespace) }

// appNote is the one note about an app, in JSON: the scopes that have recovered from the data of that time.
type appNote struct {
	Created time.Time `json:"created"`
	Scopes  []string  `json:"scopes"`
}

// read returns the note about an app and its key, if the caller may act as the app.
func (h handlers) read(ctx context.Context, app App) (note appNote, _ string, _ error) {
	key := schedulerapi.Key{Namespace: app.Namespace, AppID: app.AppID, Name: "recovered-v1"}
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

func (h handlers) check(ctx context.Context, app App) (State, error) {
	note, _, err := h.read(ctx, app)
	if err != nil {
		return State{}, err
	}
	created, err := h.notes.Note(ctx, CreatedNote)
	if err != nil {
		return State{}, status.Error(codes.Unavailable, err.Error())
	}
	at, _ := time.Parse(time.RFC3339Nano, created) // zero without the note
	return State{Created: at, Recovered: note.Created.Equal(at) && slices.Contains(note.Scopes, app.Scope)}, nil
}

// done may forget a scope: the oldest one, or one that is reported at the same moment. That scope recovers once more.
func (h handlers) done(ctx context.Context, req done) (struct{}, error) {
	note, key, err := h.read(ctx, req.App)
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
	return struct{}{}, nil
}
