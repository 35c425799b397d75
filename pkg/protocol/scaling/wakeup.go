package scaling

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// This file tells a caller whether an app without replicas starts when it is called.
//
// Such an app has no sidecar that could say so. Its sidecars announce it while they run, with the app's actor types,
// and the scheduler's store keeps one note for each namespace.

const (
	// noteName ends the key of a namespace's note. It has the version of the format.
	noteName = "wake-on-call-v1"
	// maxNote limits that note, in bytes.
	maxNote = 256 << 10
)

// RegisterWakeup offers schedulerapi.WakeupService. authorize says whether the caller may act as an app. watched says
// whether an autoscaler follows an app's demand, and must not block. No other app wakes, so the calls of a deleted app
// fail at once, although its note stays.
func RegisterWakeup(server grpc.ServiceRegistrar, notes schedulerapi.Notes, authorize func(ctx context.Context, namespace, appID string) error, watched func(namespace, appID string) bool) {
	h := &handlers{notes: notes, authorize: authorize, watched: watched}
	schedulerapi.Register(server, schedulerapi.Unary(schedulerapi.WakeupAnnounce, h.announce), schedulerapi.Unary(schedulerapi.WakeupFind, h.find))
}

type handlers struct {
	notes     schedulerapi.Notes
	authorize func(ctx context.Context, namespace, appID string) error
	watched   func(namespace, appID string) bool
	// editing is held from the read of a note to its write. Only the leader serves, so that is enough.
	editing sync.Mutex
}

// note has the actor types of each app of a namespace that wakes on a call, by app id. It is stored as JSON.
type note map[string][]string

func keyOf(namespace string) string { return schedulerapi.NotesOf(namespace) + noteName }

// WakesOnCall reports whether an app has announced that calls wake it.
func WakesOnCall(ctx context.Context, notes schedulerapi.Notes, namespace, appID string) (bool, error) {
	apps, err := read(ctx, notes, namespace)
	_, known := apps[appID]
	return known, err
}

func read(ctx context.Context, notes schedulerapi.Notes, namespace string) (note, error) {
	text, err := notes.Note(ctx, keyOf(namespace))
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	apps := make(note)
	_ = json.Unmarshal([]byte(text), &apps) // without a note that can be read, no app has announced itself
	return apps, nil
}

// admit returns an error unless the caller may act as the app.
func (h *handlers) admit(ctx context.Context, app schedulerapi.App) error {
	if err := (schedulerapi.Key{Namespace: app.Namespace, AppID: app.AppID, Name: noteName}).Validate(); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if err := h.authorize(ctx, app.Namespace, app.AppID); err != nil {
		return status.Error(codes.PermissionDenied, status.Convert(err).Message())
	}
	return nil
}

func (h *handlers) announce(ctx context.Context, a schedulerapi.Announcement) (none struct{}, _ error) {
	if err := h.admit(ctx, a.App); err != nil {
		return none, err
	}
	h.editing.Lock()
	defer h.editing.Unlock()
	apps, err := read(ctx, h.notes, a.Namespace)
	if err != nil {
		return none, err
	}
	types, known := apps[a.AppID]
	sameTypes := len(a.ActorTypes) == 0 || slices.Equal(types, a.ActorTypes)
	switch {
	case !a.OnCall && !known, a.OnCall && known && sameTypes:
		return none, nil
	case a.OnCall:
		apps[a.AppID] = a.ActorTypes
	default:
		delete(apps, a.AppID)
	}
	return none, h.write(ctx, a.App, apps)
}

// write stores the note of an app's namespace. If it is too large, the other apps that no autoscaler follows make room.
func (h *handlers) write(ctx context.Context, app schedulerapi.App, apps note) error {
	text, _ := json.Marshal(apps) // strings never fail
	if len(text) > maxNote {
		maps.DeleteFunc(apps, func(id string, _ []string) bool { return id != app.AppID && !h.watched(app.Namespace, id) })
		text, _ = json.Marshal(apps)
	}
	if len(text) > maxNote {
		return status.Errorf(codes.ResourceExhausted,
			"the ids and actor types of the apps that wake on a call have %d bytes in the namespace %s, and the limit is %d: use several namespaces", len(text), app.Namespace, maxNote)
	}
	if err := h.notes.SetNote(ctx, keyOf(app.Namespace), string(text)); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	return nil
}

func (h *handlers) find(ctx context.Context, q schedulerapi.WakeQuery) (string, error) {
	if err := h.admit(ctx, q.Caller); err != nil {
		return "", err
	}
	t := q.Target
	byType := t.ActorType != ""
	switch {
	case (byType || t.Workflows) && t.Namespace != q.Caller.Namespace: // only invocations cross namespaces
		return "", nil
	case !byType && !h.watched(t.Namespace, t.AppID):
		return "", nil
	case t.Workflows:
		return t.AppID, nil
	}
	apps, err := read(ctx, h.notes, t.Namespace)
	if err != nil {
		return "", err
	}
	for _, id := range slices.Sorted(maps.Keys(apps)) {
		called := id == t.AppID || byType && slices.Contains(apps[id], t.ActorType)
		if called && h.watched(t.Namespace, id) {
			return id, nil
		}
	}
	return "", nil
}
