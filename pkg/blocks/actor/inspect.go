package actor

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// The limits of the routes for `dapr actor`.
const (
	defaultListed, maxListed = 1000, 100_000
	// maxShownKeys and maxShownBytes limit the state of one actor in a response.
	maxShownKeys, maxShownBytes = 10_000, 64 << 20
)

// inspectRoutes returns the routes for `dapr actor`, which Dapr does not have.
func (b *Block) inspectRoutes() []httpapi.Route {
	route := func(name, method, path string, h httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{method}, Path: "/v1.0-alpha1/actors" + path, Group: group, Version: "v1alpha1", Extends: "v1",
			ErrorCategory: errorCategory, MetricSegments: 3, Name: name, Handler: h, YieldsToApp: true,
		}
	}
	return []httpapi.Route{
		route("ListActors", http.MethodGet, "", b.listActors),
		route("ShowActorState", http.MethodGet, "/{type}/{id}/state", b.showState),
		route("ListActorReminders", http.MethodGet, "/{type}/reminders", b.listReminders),
		route("DeactivateActor", http.MethodDelete, "/{type}/{id}", b.deactivate),
	}
}

func (b *Block) listActors(w http.ResponseWriter, r *http.Request) error {
	if b.placement == nil {
		return b.errDisabled()
	}
	limit, only := defaultListed, httpapi.Query(r, "type")
	if text := httpapi.Query(r, "limit"); text != "" {
		var err error
		if limit, err = strconv.Atoi(text); err != nil || limit < 1 || limit > maxListed {
			return errBadRequest("limit is %.100q: use a number from 1 to %d", text, maxListed)
		}
	}
	type count struct {
		Type  string `json:"type"`
		Count int    `json:"count"`
	}
	type active struct {
		Type        string  `json:"type"`
		ID          string  `json:"id"`
		Pending     int     `json:"pending"`
		IdleSeconds float64 `json:"idleSeconds"`
		Timers      int     `json:"timers"`
	}
	types, actors, all := []count{}, []active{}, b.host.List(only)
	for _, c := range b.host.Counts() {
		if only == "" || c.Type == only {
			types = append(types, count{c.Type, c.Active})
		}
	}
	for _, info := range all[:min(len(all), limit)] {
		a := active{Type: info.Type, ID: info.ID, Pending: info.Pending, Timers: b.timers.countOf(info.Actor)}
		if !info.IdleSince.IsZero() {
			a.IdleSeconds = float64(b.o.Clock.Since(info.IdleSince).Milliseconds()) / 1000
		}
		actors = append(actors, a)
	}
	for _, name := range slices.Sorted(maps.Keys(b.keptActors())) {
		if ids := b.keptActors()[name]; only == "" || name == only {
			types = append(types, count{name, len(ids)})
			for _, id := range ids[:min(len(ids), limit-len(actors))] {
				actors = append(actors, active{Type: name, ID: id})
			}
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]any{"types": types, "actors": actors, "truncated": len(all) > limit})
}

// keptActors returns the IDs of a kept app's actors by type. The sidecar shows them, but does not host them.
func (b *Block) keptActors() map[string][]string {
	if b.o.Kept == nil {
		return nil
	}
	return b.o.Kept.Actors
}

func (b *Block) showState(w http.ResponseWriter, r *http.Request) (err error) {
	ctx, actor, keys := r.Context(), refOf(r), httpapi.QueryAll(r, "key")
	if _, kept := b.keptActors()[actor.Type]; kept {
		err = b.check(actor)
	} else {
		err = b.checkState(ctx, actor)
	}
	if err != nil {
		return err
	}
	fail := func(err error) error { return errState(codeStateGet, "error getting actor state", err) }
	if keys == nil {
		if keys, err = b.keysOf(ctx, actor); err != nil {
			return fail(fmt.Errorf("%w; name the keys to read", err))
		}
	}
	type entry struct {
		Key     string          `json:"key"`
		Value   json.RawMessage `json:"value,omitempty"`
		Bytes   []byte          `json:"valueBase64,omitempty"`
		Expires string          `json:"expires,omitempty"`
	}
	entries, size := []entry{}, 0
	for _, key := range keys {
		item, err := b.store.Get(ctx, actor.Type, actor.ID, key)
		if err != nil {
			return fail(err)
		}
		if size += len(item.Data); size > maxShownBytes {
			return fail(fmt.Errorf("the values have more than %d MiB; name fewer keys", maxShownBytes>>20))
		}
		e := entry{Key: key, Bytes: item.Data, Expires: item.Metadata["ttlExpireTime"]}
		if json.Valid(item.Data) {
			e.Value, e.Bytes = item.Data, nil
		}
		if len(item.Data) > 0 {
			entries = append(entries, e)
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]any{"state": entries})
}

// keysOf returns the keys of an actor's state, sorted.
func (b *Block) keysOf(ctx context.Context, actor Ref) ([]string, error) {
	var keys []string
	for request := (state.KeysRequest{Limit: 1000}); len(keys) <= maxShownKeys; {
		page, err := b.store.Keys(ctx, actor.Type, actor.ID, request)
		if err != nil {
			return nil, err
		}
		keys = append(keys, page.Keys...)
		if request.Token = page.Token; page.Token == "" {
			slices.Sort(keys)
			return slices.Compact(keys), nil
		}
	}
	return nil, fmt.Errorf("the actor has more than %d keys", maxShownKeys)
}

func (b *Block) listReminders(w http.ResponseWriter, r *http.Request) error {
	all, err := b.ListReminders(r.Context(), httpapi.Param(r, "type"), protofield.Optional(cmp.Or(httpapi.Param(r, "id"), httpapi.Query(r, "id"))))
	if err != nil {
		return err
	}
	reminders := make([]reminderJSON, len(all))
	for i, a := range all {
		reminders[i] = a.json()
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]any{"reminders": reminders})
}

func (b *Block) deactivate(w http.ResponseWriter, r *http.Request) error {
	actor := refOf(r)
	if err := b.check(actor); err != nil {
		return err
	}
	wasActive, err := b.host.Deactivate(r.Context(), actor)
	if !wasActive {
		return errInstanceMissing(": " + actor.String() + " is not active on this sidecar")
	}
	return emptyUnless(w, err)
}
