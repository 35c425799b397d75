package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/hyperdapr/dapr/pkg/cli/client/states"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/panics"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// previewLength is how much of a value a list shows, in characters.
	previewLength = 200
	// readsAtOnce is how many values of a list are read at the same time.
	readsAtOnce = 8
)

func (s *Server) addState() {
	s.view(view{path: "state", template: "state", title: "State", icon: "state", parts: []part{{name: "state-keys", every: listEvery, load: loadKeys}}})
	// It loads once, so that the editor keeps the etag of the value that it shows.
	s.view(view{path: "key", template: "key", title: "Key", under: "state", parts: []part{{name: "key-value", load: loadKey}}})
	s.action("key-set", planSet)
	s.action("key-delete", planDelete)
}

// withStore calls use with the store that the request names, or else the app's usual one.
func (r *request) withStore(ctx context.Context, id string, use func(states.Store) error) error {
	return r.withStates(ctx, id, func(app *states.App) error {
		store, err := app.Store(ctx, r.Get("store"))
		if err != nil {
			return err
		}
		return use(store)
	})
}

func (r *request) withStates(ctx context.Context, id string, use func(*states.App) error) error {
	sidecars, err := r.sidecars(ctx, id)
	if err != nil {
		return err
	}
	app, err := states.Open(ctx, sidecars)
	if err != nil {
		return err
	}
	defer app.Close()
	return use(app)
}

type keyList struct {
	appChoice
	Store         string
	Stores        []string
	Keys          []keyRow
	Next, Command string
}

type keyRow struct {
	Key, Preview, ETag, Problem string
	Size                        int
}

func loadKeys(ctx context.Context, r *request) (any, error) {
	choice, err := r.chooseApp(ctx, func(ctx context.Context, id string) (rank int) {
		_ = r.withStore(ctx, id, func(store states.Store) error { // after an error, it has nothing to show
			page, err := store.List(ctx, states.Query{Limit: 1})
			rank = min(len(page.Keys), 1)
			return err
		})
		return rank
	})
	if err != nil {
		return nil, err
	}
	l := keyList{appChoice: choice, Store: r.Get("store")}
	if err := r.withStates(ctx, l.App, func(app *states.App) error { return l.load(ctx, r, app) }); err != nil {
		l.Problem = r.server.failure(r, err)
	}
	l.Stores = withChosen(l.Stores, l.Store)
	l.Command = r.Command(arguments("state list", nonEmpty(r.Get("prefix")), "--app-id", l.App, "--store", l.Store)...)
	return l, nil
}

func (l *keyList) load(ctx context.Context, r *request, app *states.App) (err error) {
	if l.Stores, err = app.Stores(ctx); err == nil && len(l.Stores) == 0 {
		text := r.Source.Explain(ctx, "Add a component of type state.*, with this app in its scopes. If there is one, the app's log says why it does not open.", app.ID, instances.DefaultState)
		return &notice{Icon: "state", Title: app.ID + " has loaded no state store", Text: text, Command: r.PlainCommand("components")}
	}
	if l.Store == "" && len(l.Stores) > 0 {
		l.Store = l.Stores[max(slices.Index(l.Stores, "statestore"), 0)]
	}
	if err == nil && !slices.Contains(l.Stores, l.Store) { // the filter keeps the store when the app changes
		return &notice{Icon: "state", Title: app.ID + " has not loaded a store named " + l.Store, Text: "Choose another store, or check the scopes of the component.", Command: r.PlainCommand("components")}
	}
	store, err := app.Store(ctx, l.Store)
	if err != nil {
		return err
	}
	page, err := store.List(ctx, states.Query{Prefix: r.Get("prefix"), Limit: pageSize, Token: r.Get("page")})
	l.Keys, l.Next = make([]keyRow, len(page.Keys)), page.Token
	var group panics.Group
	group.SetLimit(readsAtOnce)
	for i, key := range page.Keys {
		group.Go(func() error {
			v, err := store.Get(ctx, key)
			l.Keys[i] = keyRow{Key: key, Preview: preview(v.Data), ETag: v.ETag, Size: len(v.Data)}
			if err != nil {
				l.Keys[i].Problem = secrettext.Mask(err.Error())
			}
			return nil
		})
	}
	return cmp.Or(group.Wait(), err)
}

type keyValue struct {
	states.Value
	Store, Command string
	// Text is what the editor holds, and TTL the rest of the value's life.
	Text, TTL     string
	Editable, Raw bool
}

func loadKey(ctx context.Context, r *request) (any, error) {
	var v keyValue
	err := r.withStore(ctx, r.Get("app"), func(store states.Store) (err error) {
		v.Store = store.Name
		v.Value, err = store.Get(ctx, r.Get("id"))
		return err
	})
	if errors.Is(err, states.ErrNotFound) {
		return nil, &notice{
			Icon: "state", Title: "Key not found", Text: "It was deleted, has expired, or was never set. You can add it below the list.",
			Link: link("state", "app", r.Get("app"), "store", r.Get("store")), Label: "Show all keys",
		}
	}
	v.Command, v.Raw = r.stateCommand("get", nil), !states.IsJSON(v.Data)
	v.Text, v.Editable = editable(v.Data)
	v.TTL = timeLeft(v.Expires, r.now())
	return v, err
}

// timeLeft returns the duration until a time in RFC 3339, or "" if there is none.
func timeLeft(expires string, now time.Time) string {
	at, err := time.Parse(time.RFC3339, expires)
	if err != nil {
		return ""
	}
	return max(at.Sub(now).Round(time.Second), time.Second).String()
}

// editable returns a text that a text area shows and sends back unchanged, and that stands for the data.
func editable(data []byte) (text string, ok bool) {
	if len(data) > maxShown {
		return "", false
	}
	var indented bytes.Buffer
	if !states.IsJSON(data) || json.Indent(&indented, unescaped(bytes.TrimSpace(data)), "", "  ") != nil {
		text = string(data)
		return text, printable.Text(text) == text && !strings.Contains(text, "\r") && !strings.HasPrefix(text, "\n")
	}
	var b strings.Builder
	for _, c := range indented.String() {
		if c < 0x7f || printable.Text(string(c)) == string(c) {
			b.WriteRune(c)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) { // it is within a string
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String(), b.Len() <= 4*maxShown
}

// stateCommand returns a subcommand of "dapr state" for the key that the request names.
func (r *request) stateCommand(name string, value []string, flags ...string) string {
	return r.Command(arguments("state "+name, append([]string{r.Get("id")}, value...), append([]string{"--app-id", r.Get("app"), "--store", r.Get("store")}, flags...)...)...)
}

func planSet(r *request) (p plan, err error) {
	w := states.Write{Key: r.Get("id"), Data: []byte(r.Get("value")), Raw: r.Get("raw") != "", ETag: r.Get("etag"), Create: r.Get("create") != ""}
	ttl := r.Get("ttl")
	if ttl == r.Get("shown") { // the user has not changed it, and the time of the editing must not be added
		ttl = timeLeft(r.Get("expires"), r.now())
	}
	if ttl != "" {
		if w.TTL, err = schedule.ParseDuration(ttl); err != nil {
			return p, fmt.Errorf("the time to live is %q: use a duration such as 90m", ttl)
		}
	}
	name := "set"
	if w.Create {
		name += " --create"
	}
	var compact bytes.Buffer
	if w.Raw {
		name += " --raw"
	} else if err := json.Compact(&compact, w.Data); err != nil {
		return p, fmt.Errorf(`the value is not JSON (%w): correct it, or choose "Plain text"`, err)
	} else {
		w.Data = compact.Bytes()
	}
	p = plan{Title: "Save " + w.Key, Command: r.stateCommand(name, []string{string(w.Data)}, "--etag", w.ETag, "--ttl", ttl)}
	if w.ETag == "" && !w.Create {
		p.Warning = "There is no ETag, so this replaces the value even if it has changed since you read it."
		if ttl == "" {
			p.Warning += " If the key has a TTL that the store does not report, the TTL is lost."
		}
	}
	p.run = func(ctx context.Context) (outcome, error) {
		done := outcome{Message: "The value was saved.", Next: link("key", "app", r.Get("app"), "store", r.Get("store"), "id", w.Key)}
		err := r.withStore(ctx, r.Get("app"), func(store states.Store) error { return store.Set(ctx, w) })
		if err != nil {
			return outcome{}, err
		}
		return done, nil
	}
	return p, nil
}

func planDelete(r *request) (plan, error) {
	return plan{
		Title: "Delete " + r.Get("id"), Warning: "This deletes the value, and cannot be undone.", Command: r.stateCommand("delete", nil, "--etag", r.Get("etag")),
		run: func(ctx context.Context) (outcome, error) {
			err := r.withStore(ctx, r.Get("app"), func(store states.Store) error { return store.Delete(ctx, r.Get("id"), r.Get("etag")) })
			return outcome{Message: "The key was deleted.", Next: link("state", "app", r.Get("app"), "store", r.Get("store"), "prefix", r.Get("prefix"))}, err
		},
	}, nil
}
