package redis

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/query"
)

// maxResults is the size of a page for a query without a limit. Hosted servers refuse a larger one.
const maxResults = 10_000

// queryIndex has the name in RediSearch of each field of an index.
type queryIndex map[string]string

// declaredIndex is an element of the metadata queryIndexes.
type declaredIndex struct {
	Name    string
	Indexes []struct{ Key, Type string }
}

func parseQueryIndexes(text string) (declared []declaredIndex, err error) {
	if err := json.Unmarshal([]byte(cmp.Or(text, "[]")), &declared); err != nil {
		return nil, err
	}
	named := make(map[string]bool)
	for _, d := range declared {
		if d.Name == "" || named[d.Name] {
			return nil, fmt.Errorf("the name %q is empty or used twice: give each index its own", d.Name)
		}
		named[d.Name] = true
		for i, field := range d.Indexes {
			if field.Key == "" || field.Type == "" {
				return nil, fmt.Errorf("field %d of the index %s needs a key and a type", i+1, d.Name)
			}
		}
	}
	return declared, nil
}

// createQueryIndexes creates the indexes of the metadata queryIndexes, with the names of fields that Dapr uses. It
// replaces those that exist, because their fields may have changed.
func (s *Store) createQueryIndexes(ctx context.Context, declared []declaredIndex) error {
	indexes := make(map[string]queryIndex, len(declared))
	s.indexes = &indexes
	for _, d := range declared {
		index := make(queryIndex, len(d.Indexes))
		create := []any{"FT.CREATE", d.Name, "ON", "JSON", "SCHEMA"}
		for i, field := range d.Indexes {
			index[field.Key] = "var" + strconv.Itoa(i)
			create = append(create, "$.data."+field.Key, "AS", index[field.Key], field.Type, "SORTABLE")
		}
		err := s.client.Do(ctx, create...).Err()
		if err != nil && strings.Contains(err.Error(), "Index already exists") {
			if err = s.client.Do(ctx, "FT.DROPINDEX", d.Name).Err(); err == nil {
				err = s.client.Do(ctx, create...).Err()
			}
		}
		if err != nil {
			return fmt.Errorf("create the index %s, which needs the modules RediSearch and RedisJSON: %w", d.Name, err)
		}
		indexes[d.Name] = index
	}
	return nil
}

// Query implements state.Querier with RediSearch. The building block removes the values of other apps.
func (s *Store) Query(ctx context.Context, r *state.QueryRequest) (*state.QueryResponse, error) {
	if !s.hasJSON {
		return nil, errors.New("redis: queries need a server with the modules redis-json and RediSearch")
	}
	name, _ := metadata.TryGetQueryIndexName(r.Metadata)
	index := (*s.indexes)[name]
	if index == nil {
		return nil, fmt.Errorf("redis: there is no index %.100q: set the request's metadata queryIndexName to a name in the component's queryIndexes", name)
	}
	condition, err := index.condition(r.Query.Filter)
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	search := []any{"FT.SEARCH", name, condition}
	if len(r.Query.Sort) > 1 {
		return nil, errors.New("redis: a query can sort by only one field")
	}
	for _, by := range r.Query.Sort {
		field, err := index.field(by.Key)
		if err != nil {
			return nil, fmt.Errorf("redis: %w", err)
		}
		search = append(search, "SORTBY", field, cmp.Or(by.Order, query.ASC))
	}
	skip, err := strconv.ParseUint(cmp.Or(r.Query.Page.Token, "0"), 10, 31)
	if err != nil {
		return nil, fmt.Errorf("redis: the token is not that of a page: %w", err)
	}
	limit := max(r.Query.Page.Limit, 0)
	search = append(search, "LIMIT", skip, cmp.Or(limit, maxResults), "RETURN", 2, "$.data", "$.version")
	resp, err := s.client.Do(ctx, search...).Result()
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	items, count := searchResults(resp)
	response := &state.QueryResponse{Results: items}
	if count == maxResults || limit > 0 && count > 0 {
		response.Token = strconv.Itoa(int(skip) + count)
	}
	return response, nil
}

func (x queryIndex) field(key string) (string, error) {
	if name, ok := x[key]; ok {
		return name, nil
	}
	return "", fmt.Errorf("the field %.100q is not indexed: add it to the component's queryIndexes", key)
}

// condition returns a filter in the language of RediSearch.
func (x queryIndex) condition(filter query.Filter) (string, error) {
	switch f := filter.(type) {
	case nil:
		return "*", nil
	case *query.AND:
		return x.join(" ", f.Filters)
	case *query.OR:
		return x.join("|", f.Filters)
	case *query.IN:
		each := make([]query.Filter, len(f.Vals))
		for i, value := range f.Vals {
			each[i] = &query.EQ{Key: f.Key, Val: value}
		}
		return x.join("|", each)
	case *query.EQ:
		return x.equal(f.Key, f.Val)
	case *query.NEQ:
		equal, err := x.equal(f.Key, f.Val)
		return "-(" + equal + ")", err
	case *query.LT:
		return x.between(f.Key, "[-inf (N]", f.Val)
	case *query.LTE:
		return x.between(f.Key, "[-inf N]", f.Val)
	case *query.GT:
		return x.between(f.Key, "[(N +inf]", f.Val)
	case *query.GTE:
		return x.between(f.Key, "[N +inf]", f.Val)
	}
	return "", fmt.Errorf("unsupported filter %T", filter)
}

func (x queryIndex) join(operator string, filters []query.Filter) (string, error) {
	if len(filters) == 0 {
		return "", errors.New("a list in the filter is empty")
	}
	parts := make([]string, len(filters))
	for i, f := range filters {
		part, err := x.condition(f)
		if err != nil {
			return "", err
		}
		parts[i] = "(" + part + ")"
	}
	return strings.Join(parts, operator), nil
}

// equal looks for the words of a text, which is all that the index has. Nothing else of it reaches the server, so it
// cannot change the query. A parameter would be one word, even with spaces in it.
func (x queryIndex) equal(key string, value any) (string, error) {
	text, isText := value.(string)
	if !isText {
		return x.between(key, "[N N]", value)
	}
	words := strings.FieldsFunc(text, func(r rune) bool {
		return r <= unicode.MaxASCII && r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r)
	})
	if len(words) == 0 {
		return "", fmt.Errorf("RediSearch cannot find %.100q, because it has no letter or digit", text)
	}
	field, err := x.field(key)
	return "@" + field + ":(" + strings.Join(words, " ") + ")", err
}

// between puts a number in place of each N of a range.
func (x queryIndex) between(key, interval string, value any) (string, error) {
	number, isNumber := value.(float64)
	if !isNumber {
		return "", fmt.Errorf("the value for %.100q must be a number, or text in EQ, NEQ and IN", key)
	}
	field, err := x.field(key)
	return "@" + field + ":" + strings.ReplaceAll(interval, "N", strconv.FormatFloat(number, 'f', -1, 64)), err
}

// searchResults decodes the response to FT.SEARCH: a map since RediSearch 2.8, and before that a list with the total
// number, and then each key and its fields. count includes the documents of other programs, which are in the index too.
func searchResults(response any) (items []state.QueryItem, count int) {
	add := func(key any, fields map[any]any) {
		count++
		item := state.QueryItem{Key: fmt.Sprint(key)}
		if text, ok := fields["$.version"].(string); ok {
			item.ETag = &text
		}
		if text, ok := fields["$.data"].(string); ok {
			item.Data = []byte(text)
			items = append(items, item)
		}
	}
	// A key that has expired during the search has null for its fields, and leaves the index.
	object, _ := response.(map[any]any)
	results, _ := object["results"].([]any)
	for _, r := range results {
		result, _ := r.(map[any]any)
		if fields, exists := result["extra_attributes"].(map[any]any); exists {
			add(result["id"], fields)
		}
	}
	list, _ := response.([]any)
	for i := 1; i+1 < len(list); i += 2 {
		pairs, exists := list[i+1].([]any)
		if !exists {
			continue
		}
		fields := make(map[any]any)
		for j := 0; j+1 < len(pairs); j += 2 {
			fields[fmt.Sprint(pairs[j])] = pairs[j+1]
		}
		add(list[i], fields)
	}
	return items, count
}
