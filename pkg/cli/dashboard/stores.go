package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// storeTimeout is how long the list of stores waits for each, so that a silent one does not hide the others.
	storeTimeout = 20 * time.Second
	// firstFiles is the number of files that the list shows of a binary store.
	firstFiles = 5
)

// storeViews names the views of a kind of store.
type storeViews struct {
	// List is the path of the view with the items, and Item that of the view with one of them.
	List, Item string
	Icon       string
}

func viewsOf(kind stores.Kind) (v storeViews, ok bool) {
	switch kind {
	case stores.Search:
		return storeViews{List: "index", Item: "document", Icon: "search"}, true
	case stores.Vector:
		return storeViews{List: "collection", Item: "record", Icon: "vector"}, true
	case stores.Binary:
		return storeViews{List: "files", Item: "file", Icon: "file"}, true
	}
	return v, false
}

// kindOf returns the kind of a component's type, or "" unless the view of stores shows it.
func kindOf(componentType string) stores.Kind {
	category, _, _ := strings.Cut(componentType, ".")
	if _, ok := viewsOf(stores.Kind(category)); !ok {
		return ""
	}
	return stores.Kind(category)
}

func (s *Server) addStores() {
	s.view(view{path: "stores", template: "stores", title: "Stores", icon: "stores", parts: storeParts("stores-list", loadStores)})
	s.view(view{path: "index", template: "index", title: "Index", under: "stores", parts: storeParts("index-documents", loadIndex)})
	s.view(view{path: "collection", template: "collection", title: "Collection", under: "stores", parts: storeParts("collection-records", loadCollection)})
	s.view(view{path: "document", template: "document", title: "Document", under: "stores", parts: storeParts("item", loadItem(stores.Search))})
	s.view(view{path: "record", template: "record", title: "Record", under: "stores", parts: storeParts("item", loadItem(stores.Vector))})
	s.view(view{path: "files", template: "files", title: "Files", under: "stores", parts: storeParts("files-list", loadFiles)})
	s.mux.HandleFunc("GET /file", s.download)
}

// storeParts returns the one part of a view of stores. Counts can be expensive, so it refreshes slowly. The results of a
// query load once, because a server may charge for each, and a page's token may expire.
func storeParts(name string, load func(context.Context, *request) (any, error)) []part {
	isQuery := func(r *request) bool {
		return cmp.Or(r.Get("q"), r.Get("filter"), r.Get("near"), r.Get("vector"), r.Get("page")) != ""
	}
	return []part{{name: name, load: load, every: slowListEvery, once: isQuery}}
}

func (r *request) withStores(ctx context.Context, id string, use func(stores.App) error) error {
	sidecars, err := r.sidecars(ctx, id)
	if err != nil {
		return err
	}
	app, err := stores.Open(ctx, sidecars)
	if err != nil {
		return err
	}
	defer app.Close()
	return use(app)
}

// withStoreOf calls use with the store that the request names, or else the app's usual one of the kind.
func (r *request) withStoreOf(ctx context.Context, kind stores.Kind, use func(stores.Store) error) error {
	return r.withStores(ctx, r.Get("app"), func(app stores.App) error {
		store, err := app.Store(ctx, kind, r.Get("store"))
		if err != nil {
			return err
		}
		return r.storeNotice(use(store))
	})
}

// storeNotice turns the errors that do not mean a broken store into notices. err may be nil.
func (r *request) storeNotice(err error) error {
	switch {
	case stores.IsNotFound(err):
		return &notice{Icon: "search", Title: "Not found", Text: err.Error(), Link: link("stores", "app", r.Get("app")), Label: "Show all stores"}
	case stores.IsInvalid(err) && r.Get("page") != "":
		return &notice{Icon: "alert", Title: "This page is no longer valid", Text: err.Error(), Link: r.With(), Label: "First page"}
	case stores.IsInvalid(err):
		return &notice{Icon: "alert", Title: "The sidecar rejected the request", Text: err.Error()}
	}
	return err
}

// listingNotice explains that a sidecar cannot list the items of a store. instead says what still works.
func listingNotice(err error, kind stores.Kind, instead string) error {
	if !errors.Is(err, sidecarapi.ErrNoRoute) {
		return err
	}
	return &notice{
		Icon: "info", Title: "This sidecar cannot list " + kind.Words().Item + "s",
		Text: "Its API lists deny the listing, or it is Dapr's sidecar. " + instead,
	}
}

// InStore returns the URL of another view of the request's app and store.
func (r *request) InStore(path string, pairs ...string) string {
	return link(path, append([]string{"app", r.Get("app"), "store", r.Get("store")}, pairs...)...)
}

// storeCommand returns a subcommand for the request's app and a store.
func (r *request) storeCommand(store stores.Store, name string, operands []string, flags ...string) string {
	return r.Command(arguments(string(store.Kind)+" "+name, operands, append(flags, "--app-id", r.Get("app"), "--store", store.Name)...)...)
}

type storeList struct {
	appChoice
	Stores []storeCard
}

// storeCard has the first indexes, collections or files of a store.
type storeCard struct {
	stores.Store
	Views       storeViews
	Collections []collectionRow
	// Total counts the indexes or collections of all pages.
	Total   int
	Files   []fileRow
	Next    string
	Problem template.HTML
}

// collectionRow is an index or a collection.
type collectionRow struct {
	stores.Collection
	Problem string
}

type property struct{ Name, Value string }

// State returns the properties that describe what the store is doing.
func (c collectionRow) State() []property { return c.properties(true) }

// Settings returns the other properties.
func (c collectionRow) Settings() []property { return c.properties(false) }

func (c collectionRow) properties(ofState bool) (found []property) {
	for _, name := range slices.Sorted(maps.Keys(c.Properties)) {
		if strings.HasPrefix(name, "dapr.") == ofState && c.Properties[name] != "" {
			found = append(found, property{name, c.Properties[name]})
		}
	}
	return found
}

// metricName turns DISTANCE_METRIC_DOT_PRODUCT into "dot product".
func metricName(metric string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(metric, "DISTANCE_METRIC_"), "_", " "))
}

// allStores returns an app's stores, sorted by kind and then by name.
func allStores(ctx context.Context, app stores.App) ([]stores.Store, error) {
	kinds := []stores.Kind{stores.Search, stores.Vector, stores.Binary}
	all, err := app.Stores(ctx, kinds...)
	slices.SortStableFunc(all, func(a, b stores.Store) int { return slices.Index(kinds, a.Kind) - slices.Index(kinds, b.Kind) })
	return all, err
}

func loadStores(ctx context.Context, r *request) (any, error) {
	choice, err := r.chooseApp(ctx, func(ctx context.Context, id string) (rank int) {
		_ = r.withStores(ctx, id, func(app stores.App) error { // after an error, it has nothing to show
			all, err := allStores(ctx, app)
			if slices.ContainsFunc(all, func(store stores.Store) bool { return hasContent(ctx, store) }) {
				rank = 1
			}
			return err
		})
		return rank
	})
	if err != nil {
		return nil, err
	}
	l := storeList{appChoice: choice}
	if err := r.withStores(ctx, l.App, func(app stores.App) error { return l.load(ctx, r, app) }); err != nil {
		l.Problem = r.server.failure(r, err)
	}
	return l, nil
}

// hasContent reports false after an error.
func hasContent(ctx context.Context, store stores.Store) bool {
	if store.Kind == stores.Binary {
		files, _, _ := store.Files(ctx, "", stores.Page{Size: 1}, func(string) {})
		return len(files) > 0
	}
	names, _ := store.Collections(ctx)
	return len(names) > 0
}

func (l *storeList) load(ctx context.Context, r *request, app stores.App) error {
	all, err := allStores(ctx, app)
	if err != nil {
		return err
	}
	if name := r.Get("store"); name != "" {
		all = slices.DeleteFunc(all, func(store stores.Store) bool { return store.Name != name })
		if len(all) == 0 {
			return &notice{
				Icon: "stores", Title: l.App + " has not loaded a store named " + name, Text: "Check the scopes of the component, and whether it has failed to open.",
				Command: r.PlainCommand("components"), Link: r.With("store", ""), Label: "Show all stores",
			}
		}
	}
	if len(all) == 0 {
		const advice = "Add a component of type search.*, vector.* or binarystore.*, with this app in its scopes."
		text := r.Source.Explain(ctx, advice, l.App, instances.DefaultComponent(stores.Search.DefaultStore()))
		return &notice{Icon: "stores", Title: l.App + " has no search, vector or binary store", Text: text, Command: r.PlainCommand("components")}
	}
	l.Stores = make([]storeCard, len(all))
	var group panics.Group
	group.SetLimit(readsAtOnce)
	for i, store := range all {
		group.Go(func() error {
			card := &l.Stores[i]
			card.Store = store
			card.Views, _ = viewsOf(store.Kind)
			if err := card.load(ctx, r, l.App); err != nil {
				card.Problem = r.server.failure(r, err)
			}
			return nil
		})
	}
	return group.Wait()
}

func (c *storeCard) load(ctx context.Context, r *request, app string) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, storeTimeout, fmt.Errorf("no response within %s", storeTimeout))
	defer cancel()
	if c.Kind == stores.Binary {
		c.Files, c.Next, err = listFiles(ctx, app, c.Store, "", "", firstFiles, new([]string)) // the page of all files has the warnings
		return err
	}
	names, err := c.Store.Collections(ctx)
	if err != nil {
		return err
	}
	c.Total = len(names)
	names, c.Next = pageOf(r, names)
	c.Collections = make([]collectionRow, len(names))
	var group panics.Group
	group.SetLimit(readsAtOnce)
	for i, name := range names {
		group.Go(func() error {
			described, err := c.Describe(ctx, name)
			c.Collections[i].Collection = described
			if err != nil {
				c.Collections[i].Problem = err.Error()
			}
			return nil
		})
	}
	return group.Wait()
}
