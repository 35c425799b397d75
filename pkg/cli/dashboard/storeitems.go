package dashboard

import (
	"bytes"
	"context"
	"encoding/json"
	"html/template"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// hitsPerPage is the number of results of a query on one page.
const hitsPerPage = 20

// itemList is a page of an index or a collection, or of the results of a query.
type itemList struct {
	collectionRow
	Store string
	// Result is nil unless the rows are the results of a query.
	Result        *stores.Result
	Rows          []itemRow
	Next, Command string
	// Failure stands in place of the rows, so that the query can be corrected.
	Failure template.HTML
}

type itemRow struct {
	ID                         string
	Content, Metadata, Payload string
	Score                      float64
	Excerpts                   []fieldExcerpt
}

func rowOf(item stores.Item) itemRow {
	return itemRow{ID: item.ID, Content: preview(item.Content), Metadata: preview(metadataOf(item)), Payload: preview(item.Payload)}
}

// metadataOf returns compact JSON, or nil if the item has no metadata.
func metadataOf(item stores.Item) []byte {
	var compact bytes.Buffer
	if json.Compact(&compact, item.Metadata) != nil || compact.String() == "{}" || compact.String() == "null" {
		return nil
	}
	return compact.Bytes()
}

// unnamed is the notice of a view whose URL lacks the index or collection. The sidecar would report a missing route.
func (r *request) unnamed(kind stores.Kind) *notice {
	return &notice{Icon: "stores", Title: "The URL names no " + kind.Words().Collection, Link: r.InStore("stores"), Label: "Choose one"}
}

// loadItems describes the index or collection that the request names, and lets fill add the rows.
func loadItems(ctx context.Context, r *request, kind stores.Kind, fill func(*itemList, stores.Store) error) (any, error) {
	var l itemList
	err := r.withStoreOf(ctx, kind, func(store stores.Store) (err error) {
		if r.Get("id") == "" {
			return r.unnamed(kind)
		}
		if l.Collection, err = store.Describe(ctx, r.Get("id")); err != nil {
			return err
		}
		l.Store = store.Name
		if err := fill(&l, store); err != nil {
			l.Failure = r.server.failure(r, r.storeNotice(err))
		}
		return nil
	})
	return l, err
}

// list adds the page of all items that the request asks for. instead says what works if the sidecar cannot list them.
func (l *itemList) list(ctx context.Context, r *request, store stores.Store, instead string) (err error) {
	l.Command = r.storeCommand(store, "list", []string{l.Name})
	list := func(page stores.Page) ([]stores.Item, string, error) { return store.Items(ctx, l.Name, page) }
	l.Next, err = stores.Walk(r.Get("page"), pageSize, list, func(items []stores.Item) error {
		for _, item := range items {
			l.Rows = append(l.Rows, rowOf(item))
		}
		return nil
	})
	return listingNotice(err, store.Kind, instead)
}

// filter returns the request's filter, or nil if it has none.
func (r *request) filter() (json.RawMessage, error) {
	text := strings.TrimSpace(r.Get("filter"))
	if text == "" {
		return nil, nil
	}
	const example = `A filter is a JSON object, such as {"year": {"$gte": 2020}}.`
	var value any
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		return nil, &notice{Icon: "alert", Title: "Invalid filter", Text: example + " This is not JSON: " + err.Error()}
	}
	if _, ok := value.(map[string]any); !ok { // null would match everything
		return nil, &notice{Icon: "alert", Title: "Invalid filter", Text: example}
	}
	return json.RawMessage(text), nil
}

type itemDetails struct {
	Store, Command             string
	Content, Metadata, Payload []byte
	// Values is a JSON array.
	Values     string
	Dimensions int
}

// loadItem returns the loader of a document or a record, whose index or collection is the request's "in".
func loadItem(kind stores.Kind) func(context.Context, *request) (any, error) {
	return func(ctx context.Context, r *request) (any, error) {
		var d itemDetails
		err := r.withStoreOf(ctx, kind, func(store stores.Store) error {
			if r.Get("in") == "" {
				return r.unnamed(kind)
			}
			found, err := store.Get(ctx, r.Get("in"), []string{r.Get("id")}, true)
			if err != nil {
				return err
			}
			if len(found) == 0 {
				views, _ := viewsOf(kind)
				return &notice{
					Icon: views.Icon, Title: "No such " + views.Item, Text: "It was deleted, or was never written.",
					Link: r.InStore(views.List, "id", r.Get("in")), Label: "Show all " + views.Item + "s",
				}
			}
			item := found[0]
			d = itemDetails{Store: store.Name, Content: item.Content, Metadata: metadataOf(item), Payload: item.Payload, Dimensions: len(item.Values)}
			d.Command = r.storeCommand(store, "get", []string{r.Get("in"), item.ID})
			values, err := json.Marshal(item.Values)
			d.Values = printable.Cut(strings.ReplaceAll(string(values), ",", ", "), maxShown, cutMark)
			return err
		})
		return d, err
	}
}
