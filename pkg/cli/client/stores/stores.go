// Package stores reads and writes the search, vector and binary stores of an app, through one of its sidecars on this
// machine or in a cluster. So scopes, prefixes and API lists apply as they do for the app.
//
// What it returns is users' data: print it with package printable, or escape it as HTML.
package stores

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// Kind is a kind of store. Its value begins the types of its components, and is its group in API lists.
type Kind string

// The kinds of stores.
const (
	Search Kind = "search"
	Vector Kind = "vector"
	Binary Kind = "binarystore"
)

// Words are the nouns of a kind.
type Words struct {
	// Store is such as "search store".
	Store string
	// Collection and Collections are the singular and the plural of what holds items. They are "" for Binary.
	Collection, Collections string
	// Item is "document", "record" or "file".
	Item string
}

// Words returns the nouns of the kind.
func (k Kind) Words() Words {
	switch k {
	case Search:
		return Words{"search store", "index", "indexes", "document"}
	case Vector:
		return Words{"vector store", "collection", "collections", "record"}
	}
	return Words{Store: "binary store", Item: "file"}
}

// DefaultStore returns the name of the store that "dapr init" installs.
func (k Kind) DefaultStore() string { return strings.TrimSuffix(string(k), "store") + "store" }

// App is a connection to a sidecar of one app. Goroutines may share it. Call Close afterwards.
type App struct{ sidecars.App }

// Open connects to one of the sidecars, which must all belong to the same app.
func Open(ctx context.Context, of sidecars.Set) (App, error) {
	app, err := sidecars.OpenApp(ctx, of, "stores")
	return App{app}, err
}

// Stores returns the app's stores of the given kinds, sorted by name.
func (a App) Stores(ctx context.Context, kinds ...Kind) ([]Store, error) {
	metadata, err := a.Client.Metadata(ctx)
	var all []Store
	for _, c := range metadata.Components {
		if category, _, _ := strings.Cut(c.Type, "."); slices.Contains(kinds, Kind(category)) {
			all = append(all, Store{Kind: Kind(category), Name: c.Name, Type: c.Type, client: a.Client})
		}
	}
	slices.SortFunc(all, func(a, b Store) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// Store returns a store of the app. For the name "", it chooses the only one of the kind, or else the default store.
func (a App) Store(ctx context.Context, kind Kind, name string) (Store, error) {
	name, err := a.ChooseStore(ctx, kind.Words().Store, name, kind.DefaultStore(), func(ctx context.Context) (names []string, err error) {
		all, err := a.Stores(ctx, kind)
		for _, s := range all {
			names = append(names, s.Name)
		}
		return names, err
	})
	return Store{Kind: kind, Name: name, client: a.Client}, err
}

// Store is a store as one app sees it. Files, Download and Upload are for the kind Binary, and the other methods for
// Search and Vector. A call fails if the sidecar is silent for sidecarapi.AnswerTimeout.
type Store struct {
	Kind Kind   `json:"-"`
	Name string `json:"name"`
	// Type is the component's type. Only App.Stores sets it.
	Type string `json:"type"`

	client sidecarapi.Client
}

// Page asks for a page of a listing.
type Page struct {
	// Size is the most items to return, up to MaxPage; 0 means the sidecar's default. A page that is not the last can
	// have fewer items, or none.
	Size int `json:"pageSize,omitempty"`
	// Token is the continuation token from the previous page, or "" for the first page.
	Token string `json:"continuationToken,omitempty"`
}

// MaxPage is the largest Page.Size and Query.Limit.
const MaxPage = 1000

// IsNotFound reports whether an index, a collection or a file does not exist.
func IsNotFound(err error) bool { return hasCode(err, "NOT_FOUND", "ERR_BINARY_STORE_FILE_NOT_FOUND") }

// IsExisting reports whether the index, the collection or the file to create exists already.
func IsExisting(err error) bool {
	return hasCode(err, "ALREADY_EXISTS", "ERR_BINARY_STORE_FILE_EXISTS")
}

// IsInvalid reports whether the sidecar has rejected what a request contains, or its size.
func IsInvalid(err error) bool {
	return hasCode(err, "INVALID_ARGUMENT", "ERR_SEARCH_INVALID_REQUEST", "ERR_VECTOR_INVALID_REQUEST", "ERR_MALFORMED_REQUEST",
		"ERR_BODY_READ", "ERR_BINARY_STORE_FILE_TOO_LARGE")
}

// IsTooMuch reports whether a request may succeed with fewer items: it has timed out in the store, or it or its
// response is too large.
func IsTooMuch(err error) bool {
	return hasCode(err, "DEADLINE_EXCEEDED", "OUT_OF_RANGE", "ERR_BODY_READ") || errors.Is(err, errLargeResponse)
}

func hasCode(err error, codes ...string) bool {
	return slices.Contains(codes, sidecarapi.ErrorCode(err))
}

// Walk passes the pages of a listing to use, beginning with that of the token. It stops after limit items, unless limit
// is 0, and returns the token of the next page.
func Walk[T any](token string, limit int, list func(Page) ([]T, string, error), use func([]T) error) (string, error) {
	size := MaxPage
	for listed := 0; limit == 0 || listed < limit; {
		page := Page{Size: size, Token: token}
		if limit > 0 {
			page.Size = min(size, limit-listed)
		}
		found, next, err := list(page)
		if IsTooMuch(err) && page.Size > 1 {
			size = page.Size / 2
			continue
		}
		if err == nil {
			err = use(found)
		}
		if err != nil || next == "" {
			return "", err
		}
		if next == token {
			return "", errors.New("the sidecar has returned the same page again")
		}
		listed += len(found)
		token = next
	}
	return token, nil
}
