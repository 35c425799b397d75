package state

import (
	"context"
	"encoding/json"
	"strings"

	contrib "github.com/dapr/components-contrib/state"
	contribquery "github.com/dapr/components-contrib/state/query"

	"github.com/hyperdapr/dapr/pkg/blocks/state/jsonquery"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Answer is the result of a query.
type Answer struct {
	Items []Item
	// Token requests the next page, which can be empty. A page without a token is the last one.
	Token    string
	Metadata map[string]string

	hidden bool // results were left out, so that more pages can follow one without items
}

// Query finds the app's values by a query in JSON. It fails if the store does not support
// queries or encrypts its values.
func (b *Block) Query(ctx context.Context, storeName string, query []byte, metadata map[string]string) (Answer, error) {
	b.spelling.Check(metadata)
	open, err := b.open(storeName)
	if err != nil {
		return Answer{}, err
	}
	defer open.Release()
	s := open.Component

	finder := s.Can.Finder
	switch {
	case finder == nil && s.Can.Querier == nil:
		return Answer{}, stateerr.NoQueries(s.Name)
	case s.Cipher != nil:
		return Answer{}, stateerr.QueryEncrypted(s.Name)
	}
	if err := b.checkFields(query); err != nil {
		return Answer{}, stateerr.MalformedQuery(err)
	}
	return outbound.ReadWhole(ctx, s.Target, Answer.size, func() (Answer, error) {
		if finder != nil {
			return s.find(ctx, finder, query, metadata)
		}
		return s.queryAllApps(ctx, query, metadata)
	})
}

func (a Answer) size() int { return outbound.Sum(func(i Item) int { return len(i.Data) })(a.Items) }

var queryForm = jsonbody.New(jsonbody.Rules{
	Conditions: []string{"filter", "sort", "page", "page.limit", "page.token"}, Needed: []string{"filter"},
}, contribquery.QueryFields{})

// checkFields applies queryForm. It is not left to the HTTP API, because a query is JSON over gRPC too.
func (b *Block) checkFields(query []byte) error {
	if !json.Valid(query) {
		return nil // parsing it gives a better error
	}
	ignored, err := queryForm.Check(query)
	for _, one := range ignored {
		b.ignored.Warn("QueryState", one)
	}
	return err
}

// find queries again for as many results as it has filtered out, so that only the last page is short.
func (s *storeComponent) find(ctx context.Context, finder jsonquery.Finder, text []byte, metadata map[string]string) (page Answer, _ error) {
	q, err := jsonquery.Parse(text, s.Prefix)
	if err != nil {
		return Answer{}, stateerr.MalformedQuery(err)
	}
	q.Metadata = metadata
	for limit := q.Limit; ; q.Limit = limit - len(page.Items) {
		request := *q // a call that timed out can still read it
		results, err := outbound.Call(ctx, s.Target, store.OpQuery, func(ctx context.Context) ([]jsonquery.Result, error) {
			return finder.Find(ctx, &request)
		})
		if err != nil {
			return Answer{}, stateerr.Query(s.Name, err)
		}
		for _, r := range results {
			page.Items = s.appendOwn(page.Items, r.QueryItem)
			q.After = new(r.Position())
		}
		q.Skip = 0
		if limit == 0 {
			return page, nil
		}
		if len(results) < q.Limit || len(page.Items) >= limit {
			break
		}
	}
	// The last page with items has a token too, as in Dapr: some clients continue until a page is empty.
	if len(page.Items) > 0 {
		if page.Token, err = q.Token(q.After); err != nil {
			return Answer{}, stateerr.Query(s.Name, err)
		}
	}
	return page, nil
}

// queryAllApps is for a driver that cannot filter by key prefix. It removes the values of other apps from each page. It
// skips pages that have nothing else, because some clients stop at an empty one.
func (s *storeComponent) queryAllApps(ctx context.Context, text []byte, metadata map[string]string) (Answer, error) {
	query, err := jsonquery.ParseLibrary(text)
	if err != nil {
		return Answer{}, stateerr.MalformedQuery(err)
	}
	var page Answer
	for range maxSkippedPages {
		request := contrib.QueryRequest{Query: query, Metadata: metadata}
		response, err := outbound.Call(ctx, s.Target, store.OpQuery, func(ctx context.Context) (*contrib.QueryResponse, error) {
			return s.Can.Querier.Query(ctx, &request)
		})
		if err != nil {
			return Answer{}, stateerr.Query(s.Name, err)
		}
		if response == nil {
			return Answer{}, nil
		}
		page = Answer{Token: response.Token, Metadata: response.Metadata}
		for _, r := range response.Results {
			page.Items = s.appendOwn(page.Items, r)
		}
		advances := page.Token != "" && page.Token != query.Page.Token
		page.hidden = advances && len(page.Items) == 0
		if !page.hidden {
			break
		}
		query.Page.Token = page.Token
	}
	return page, nil
}

// maxSkippedPages limits the pages that one query skips because they have no value of the app. Redis and pluggable
// stores search the values of all apps. At the limit, the app gets an empty page with a token to continue.
const maxSkippedPages = 100

// appendOwn appends a result, unless it belongs to another app, an actor, a workflow or the outbox.
func (s *storeComponent) appendOwn(items []Item, r contrib.QueryItem) []Item {
	item := Item{Key: strings.TrimPrefix(r.Key, s.Prefix), Data: r.Data, ETag: store.Deref(r.ETag), Err: s.Target.Secrets.Text(r.Error)}
	if scope := (jsonquery.Query{Prefix: s.Prefix}); !scope.Owns(r.Key) || store.IsNote(item.Key) || store.IsMarker(item) {
		return items
	}
	return append(items, item)
}
