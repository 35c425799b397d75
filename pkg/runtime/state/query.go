package state

import (
	"context"
	"encoding/json"
	"strings"

	contrib "github.com/dapr/components-contrib/state"
	contribquery "github.com/dapr/components-contrib/state/query"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/jsonquery"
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

	finder, finds := s.driver.(jsonquery.Finder)
	switch {
	case !finds && s.querier == nil:
		return Answer{}, errNoQueries(s.name)
	case s.cipher != nil:
		return Answer{}, errQueryEncrypted(s.name)
	}
	if err := b.checkFields(query); err != nil {
		return Answer{}, errMalformedQuery(err)
	}
	if finds {
		return s.find(ctx, finder, query, metadata)
	}
	return s.queryAllApps(ctx, query, metadata)
}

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
func (s *store) find(ctx context.Context, finder jsonquery.Finder, text []byte, metadata map[string]string) (page Answer, _ error) {
	q, err := jsonquery.Parse(text, s.prefix)
	if err != nil {
		return Answer{}, errMalformedQuery(err)
	}
	q.Metadata = metadata
	for limit := q.Limit; ; q.Limit = limit - len(page.Items) {
		request := *q // a call that timed out can still read it
		results, err := outbound.Call(ctx, s.target, opQuery, func(ctx context.Context) ([]jsonquery.Result, error) {
			return finder.Find(ctx, &request)
		})
		if err != nil {
			return Answer{}, errQuery(s.name, err)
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
			return Answer{}, errQuery(s.name, err)
		}
	}
	return page, nil
}

// queryAllApps is for a driver that cannot filter by key prefix. It removes the values of other apps from each page. It
// skips pages that have nothing else, because some clients stop at an empty one.
func (s *store) queryAllApps(ctx context.Context, text []byte, metadata map[string]string) (Answer, error) {
	query, err := jsonquery.ParseLibrary(text)
	if err != nil {
		return Answer{}, errMalformedQuery(err)
	}
	var page Answer
	for range maxSkippedPages {
		request := contrib.QueryRequest{Query: query, Metadata: metadata}
		response, err := outbound.Call(ctx, s.target, opQuery, func(ctx context.Context) (*contrib.QueryResponse, error) {
			return s.querier.Query(ctx, &request)
		})
		if err != nil {
			return Answer{}, errQuery(s.name, err)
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
func (s *store) appendOwn(items []Item, r contrib.QueryItem) []Item {
	item := Item{Key: strings.TrimPrefix(r.Key, s.prefix), Data: r.Data, ETag: deref(r.ETag), Err: s.target.Secrets.Text(r.Error)}
	if scope := (jsonquery.Query{Prefix: s.prefix}); !scope.Owns(r.Key) || isMarker(item) {
		return items
	}
	return append(items, item)
}
