package meilisearch

import (
	"cmp"
	"context"
	"errors"
	"html"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

const (
	// maxFields is the number of attributes that an index can have.
	maxFields = 65536
	// defaultMaxTotalHits is where Meilisearch stops counting and paging, unless an index has another setting.
	defaultMaxTotalHits = 1000

	searchOn = "attributesToSearchOn"
)

// In a query of Meilisearch, quotes make a phrase, and a hyphen excludes a word. In a document, both separate words.
// A leading caret would become a part of its word.
var querySyntax = regexp.MustCompile(`["＂－-]|\B\^`)

// Search implements search.Driver.
func (d *searchDriver) Search(ctx context.Context, index string, q search.Query) (search.Page, error) {
	page := search.Page{Relation: proto119.TotalHitsRelation_TOTAL_HITS_RELATION_ESTIMATE}
	request, err := searchRequest(q)
	if err != nil {
		return page, err
	}
	if text, _ := request["q"].(string); text != "" && (request[searchOn] == nil || len(q.SearchFields) > 0) {
		fields, err := d.searchedFields(ctx, index, q.SearchFields)
		if err != nil {
			return page, err
		}
		// To Meilisearch, a text without words is no query, which all documents match.
		if len(fields) == 0 || q.Text != "" && !strings.ContainsFunc(text, isPartOfWord) {
			return page, nil
		}
		request[searchOn] = fields
	}
	var response struct {
		Hits  []storedDocument `json:"hits"`
		Total uint64           `json:"estimatedTotalHits"`
	}
	if err := d.onIndex(ctx, http.MethodPost, index, "/search", request, &response); err != nil {
		return page, err
	}
	page.More = len(response.Hits) > q.Limit
	page.Total = response.Total
	if page.Total == defaultMaxTotalHits {
		page.Relation = proto119.TotalHitsRelation_TOTAL_HITS_RELATION_LOWER_BOUND
	}
	for _, stored := range response.Hits[:min(len(response.Hits), q.Limit)] {
		hit, err := decodeHit(stored, request)
		if err != nil {
			return page, err
		}
		page.Hits = append(page.Hits, hit)
	}
	return page, nil
}

func isPartOfWord(r rune) bool { return unicode.In(r, unicode.Letter, unicode.Number, unicode.So) }

func searchRequest(q search.Query) (object, error) {
	for _, key := range []string{"offset", "limit", "page", "hitsPerPage", "sort"} {
		if _, found := q.Native[key]; found {
			return nil, status.Errorf(codes.InvalidArgument, "a native query must not have %s: use topK, continuationToken and sort of the query", key)
		}
	}
	request := object{"q": querySyntax.ReplaceAllString(q.Text, " "), "offset": q.Offset, "limit": q.Limit + 1}
	maps.Copy(request, q.Native)
	request["showRankingScore"] = true
	if names, ok := request["attributesToRetrieve"].([]any); ok {
		request["attributesToRetrieve"] = slices.Concat(names, []any{idField, metadataField})
	}
	portable, err := compile(q.Filter, contentAttribute)
	if err != nil {
		return nil, err
	}
	if portable != "" {
		// The server parses each element on its own, so a native filter cannot widen the other one.
		request["filter"] = slices.Concat(asList(request["filter"]), []any{portable})
	}
	var order []string
	for _, s := range q.Sort {
		name, err := contentAttribute(s.Path)
		if err != nil {
			return nil, err
		}
		direction := ":asc"
		if s.Descending {
			direction = ":desc"
		}
		order = append(order, name+direction)
	}
	request["sort"] = order
	for _, path := range q.HighlightFields {
		request["attributesToHighlight"] = slices.Concat(asList(request["attributesToHighlight"]), []any{strings.Join(path, ".")})
	}
	return request, nil
}

func asList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

// searchedFields returns the searchable attributes of the content at or below the paths, or all without paths.
// By default, Meilisearch would search the ID and the metadata too.
func (d *searchDriver) searchedFields(ctx context.Context, index string, paths [][]string) ([]string, error) {
	var page struct {
		Results []struct {
			Name string `json:"name"`
		} `json:"results"`
	}
	if err := d.onIndex(ctx, http.MethodPost, index, "/fields", object{"limit": maxFields, "filter": object{"searchable": true}}, &page); err != nil {
		return nil, err
	}
	var names []string
	for _, field := range page.Results {
		keys := strings.Split(field.Name, ".")
		isBelow := func(path []string) bool { return len(keys) >= len(path) && slices.Equal(keys[:len(path)], path) }
		if !isReserved(keys[0]) && (len(paths) == 0 || slices.ContainsFunc(paths, isBelow)) {
			names = append(names, field.Name)
		}
	}
	return names, nil
}

func decodeHit(stored storedDocument, request object) (hit search.Hit, err error) {
	var formatted object
	hit.Document, err = stored.decode()
	if err := errors.Join(err, stored.read("_rankingScore", &hit.Score), stored.read("_formatted", &formatted)); err != nil {
		return hit, err
	}
	// Meilisearch does not escape the text around its tags.
	pre, _ := request["highlightPreTag"].(string)
	post, _ := request["highlightPostTag"].(string)
	pre, post = cmp.Or(pre, "<em>"), cmp.Or(post, "</em>")
	tags := strings.NewReplacer(html.EscapeString(pre), pre, html.EscapeString(post), post)
	hit.Highlights = make(map[string]string)
	for _, entry := range slices.Concat(asList(request["attributesToHighlight"]), asList(request["attributesToCrop"])) {
		name, _ := entry.(string)
		if texts := textsAt(formatted, strings.Split(name, ".")); texts != nil {
			hit.Highlights[name] = tags.Replace(html.EscapeString(strings.Join(texts, " ")))
		}
	}
	return hit, nil
}

// textsAt returns the strings at or below a path.
func textsAt(value any, path []string) (texts []string) {
	switch v := value.(type) {
	case string:
		if len(path) == 0 {
			return []string{v}
		}
	case []any:
		for _, element := range v {
			texts = append(texts, textsAt(element, path)...)
		}
	case object:
		if len(path) > 0 {
			return textsAt(v[path[0]], path[1:])
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			texts = append(texts, textsAt(v[key], nil)...)
		}
	}
	return texts
}
