// Package states lists, reads and changes the keys of an app, through one of its sidecars on this machine or in a
// cluster. So key prefixes, encryption, scopes and API lists apply as they do for the app.
package states

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

const (
	// maxPage is the largest page of keys that a sidecar gives.
	maxPage = 1000
	// conventionalStore is the store that a sidecar chooses among several.
	conventionalStore = "statestore"
)

// Errors that callers can tell apart with errors.Is.
var (
	ErrNotFound = errors.New("has no value")
	ErrNotJSON  = errors.New("the value is not JSON")
	ErrConflict = sidecarapi.ErrConflict

	errEmptyKey = errors.New("the key is empty")
)

type (
	// Value is a key with its data, its etag and its expiry.
	Value = sidecarapi.StateValue
	// Write sets the value of a key.
	Write = sidecarapi.StateWrite
)

// IsJSON reports whether data can be written without Raw.
func IsJSON(data []byte) bool { return json.Valid(data) && utf8.Valid(data) }

// App is a connection to a sidecar of one app. Goroutines may share it.
type App struct {
	ID string

	app sidecars.App
}

// Open connects to one of the sidecars. They must all belong to the same app. Call Close afterwards.
func Open(ctx context.Context, of sidecars.Set) (*App, error) {
	app, err := sidecars.OpenApp(ctx, of, "keys")
	if err != nil {
		return nil, err
	}
	return &App{ID: app.ID, app: app}, nil
}

// Close ends the connection, also for the app's stores.
func (a *App) Close() { a.app.Close() }

// Stores returns the names of the app's state stores, sorted.
func (a *App) Stores(ctx context.Context) ([]string, error) { return a.app.Client.StateStores(ctx) }

// Store is a state store as one app sees it.
type Store struct {
	Name   string
	client sidecarapi.Client
}

// Store returns a store of the app. For the name "", it chooses the only one, or else the one named statestore.
func (a *App) Store(ctx context.Context, name string) (Store, error) {
	if why := a.app.Client.WhyNo(instances.DefaultState); why != "" {
		return Store{}, errors.New(why)
	}
	name, err := a.app.ChooseStore(ctx, "state store", name, conventionalStore, a.Stores)
	if err != nil {
		return Store{}, err
	}
	return Store{name, a.app.Client}, nil
}

// Query asks for a page of keys.
type Query struct {
	Prefix string
	// Limit is the size of the page; 0 means all keys.
	Limit int
	// Token is the continuation token from the previous page, or "" for the first page.
	Token string
}

// Page has keys in the store's own order.
type Page struct {
	Keys []string `json:"keys"`
	// Token leads to the next page. It is empty on the last one.
	Token string `json:"token,omitempty"`
}

// List returns a page without repeated keys. Only the last page has fewer than the limit. A store that gives short
// pages, such as Redis, can make it longer.
func (s Store) List(ctx context.Context, q Query) (Page, error) {
	page, seen := Page{Keys: []string{}, Token: q.Token}, make(map[string]bool)
	size := maxPage
	if q.Limit > 0 {
		size = min(q.Limit, maxPage)
	}
	for {
		keys, next, err := s.client.StateKeys(ctx, s.Name, q.Prefix, page.Token, size)
		if err != nil {
			return Page{}, err
		}
		for _, key := range keys {
			if !seen[key] {
				seen[key], page.Keys = true, append(page.Keys, key)
			}
		}
		if page.Token = next; next == "" || q.Limit > 0 && len(page.Keys) >= q.Limit {
			return page, nil
		}
		switch {
		case 2*len(keys) < size: // the store looks at size keys and returns those that match, which are rare
			size = min(2*size, maxPage)
		case q.Limit > 0:
			size = min(q.Limit-len(page.Keys), maxPage)
		}
	}
}

// Get reads a key. The error wraps ErrNotFound if it has no value.
func (s Store) Get(ctx context.Context, key string) (Value, error) {
	if key == "" {
		return Value{}, errEmptyKey
	}
	v, err := s.client.GetState(ctx, s.Name, key)
	if err == nil && len(v.Data) == 0 && v.ETag == "" {
		err = fmt.Errorf("the key %q %w in the state store %s", key, ErrNotFound, s.Name)
	}
	return v, err
}

// Set writes a key. The error can wrap ErrNotJSON or ErrConflict.
func (s Store) Set(ctx context.Context, w Write) error {
	switch {
	case w.Key == "":
		return errEmptyKey
	case !w.Raw && !IsJSON(w.Data):
		return ErrNotJSON
	case w.Create && w.ETag != "":
		return errors.New("a key that is created has no etag: leave out one of both")
	case w.TTL < 0 || w.TTL%time.Second != 0:
		return fmt.Errorf("the time to live is %s, but must be 1 or more whole seconds", w.TTL)
	}
	return explain(s.client.SaveState(ctx, s.Name, w), w.Key, w.ETag)
}

// Delete deletes a key, if it has the etag or etag is "". The error can wrap ErrConflict. Without an etag, a key
// that has no value is no error.
func (s Store) Delete(ctx context.Context, key, etag string) error {
	if key == "" {
		return errEmptyKey
	}
	return explain(s.client.DeleteState(ctx, s.Name, key, etag), key, etag)
}

func explain(err error, key, etag string) error {
	switch {
	case !errors.Is(err, ErrConflict):
		return err
	case etag == "":
		return fmt.Errorf("%w: the key %q has a value already", err, key)
	}
	return fmt.Errorf("%w: the key %q does not have the etag %s; read it again", err, key, etag)
}
