package scheduler

import (
	"context"
	"maps"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// hostNotes is the key prefix of the notes that hold the id of an actor type's app. The key of the type's route
	// follows it.
	hostNotes = "host-v1/"
	// maxHostedTypes is for how many actor types of a namespace the app is remembered.
	maxHostedTypes = 10_000
)

// Notes are short texts that a store keeps beside the jobs. A Scheduler calls the methods concurrently while Run
// runs. They may block until the context ends.
type Notes interface {
	// Notes returns the notes whose keys have a prefix, by key. An error ends Run.
	Notes(ctx context.Context, prefix string) (map[string]string, error)
	// SetNote is retried after an error.
	SetNote(ctx context.Context, key, value string) error
	DeleteNotes(ctx context.Context, prefix string) error
}

// hostApps remembers which app has last hosted each actor type, because its reminders must wake that app when no
// sidecar is left to say so. The engine's lock guards it.
type hostApps struct {
	ids      map[string]map[string]string // by namespace, and then by the key of the route
	unstored map[string]string            // by the key of the route
}

func (h *hostApps) set(namespace, routeKey, appID string) (changed bool) {
	ids := h.ids[namespace]
	old, known := ids[routeKey]
	if old == appID || !known && len(ids) >= maxHostedTypes {
		return false
	}
	if ids == nil {
		ids = map[string]string{}
		h.ids[namespace] = ids
	}
	ids[routeKey] = appID
	return true
}

// appOf returns the app to whose demand the jobs of a new route count. Without a known host, as after an import into an
// empty scheduler, it is the app that has caused the route: nearly always, an actor's own app registers its reminders.
func (e *engine) appOf(r *route, parts schedulerapi.Key, cause string) appKey {
	id := cause
	if parts.ActorType == "" {
		id = parts.AppID
	} else if owner, _, ok := reservedactor.Split(parts.Namespace, parts.ActorType); ok {
		id = owner
	} else if host, ok := e.hostApps.ids[parts.Namespace][r.key]; ok {
		id = host
	}
	return appKey{parts.Namespace, id}
}

// noteHost gives an actor type to the app of its newest stream. The caller holds the lock.
func (e *engine) noteHost(r *route) {
	if r.actorType == "" || reservedactor.Is(r.actorType) || len(r.members) == 0 {
		return
	}
	a := r.members[len(r.members)-1].stream.app
	e.assign(r, a)
	canHaveReminders := len(r.actorType) <= 4*schedulerapi.MaxKeyLength && len(a.id) <= schedulerapi.MaxKeyLength
	if canHaveReminders && e.hostApps.set(a.namespace, r.key, a.id) && e.notes != nil {
		e.hostApps.unstored[r.key] = a.id
		goroutine.Wake(e.hasNewHost)
	}
}

func (e *engine) loadHosts(ctx context.Context) error {
	if e.notes == nil {
		return nil
	}
	notes, err := e.notes.Notes(ctx, hostNotes)
	e.mu.Lock()
	defer e.mu.Unlock()
	for key, appID := range notes {
		routeKey := strings.TrimPrefix(key, hostNotes)
		e.hostApps.set(partsOf(routeKey).Namespace, routeKey, appID)
	}
	return err
}

// keepStoringHosts works until ctx ends. The next leader learns any unstored hosts from the same streams.
func (e *engine) keepStoringHosts(ctx context.Context) {
	for {
		select {
		case <-e.hasNewHost:
		case <-ctx.Done():
			return
		}
		if err := e.storeHosts(ctx); err != nil && backoff.Sleep(ctx, fullDelay) {
			e.log.Debug("The app of an actor type is not stored yet; trying again", "error", err)
			goroutine.Wake(e.hasNewHost)
		}
	}
}

func (e *engine) storeHosts(ctx context.Context) error {
	e.mu.Lock()
	unstored := maps.Clone(e.hostApps.unstored)
	e.mu.Unlock()
	for key, appID := range unstored {
		if err := e.notes.SetNote(ctx, hostNotes+key, appID); err != nil {
			return err
		}
		e.mu.Lock()
		if e.hostApps.unstored[key] == appID {
			delete(e.hostApps.unstored, key)
		}
		e.mu.Unlock()
	}
	return nil
}

func (e *engine) forgetNotes(ctx context.Context, namespace string) error {
	e.mu.Lock()
	for key := range e.hostApps.ids[namespace] {
		delete(e.hostApps.unstored, key)
	}
	delete(e.hostApps.ids, namespace)
	e.mu.Unlock()
	if e.notes == nil {
		return nil
	}
	for _, notes := range []string{schedulerapi.ImportedNotes, wokenNotes, sinceNotes, exportNotes} {
		if err := e.notes.DeleteNotes(ctx, notes+schedulerapi.Prefix(schedulerapi.Job, namespace)); err != nil {
			return err
		}
	}
	return e.notes.DeleteNotes(ctx, hostNotes+schedulerapi.Prefix(schedulerapi.Reminder, namespace))
}
