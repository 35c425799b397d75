package sqlsearch

import (
	"encoding/json"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/drivers/search/analysis"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const maxSearchable = 256

// known are the settings of an index. Every field can be filtered and sorted, so the last two already hold.
var known = []string{"language", "searchableAttributes", "filterableAttributes", "sortableAttributes"}

// settings holds the index settings that have an effect: the analyzer and the searchable fields.
type settings struct {
	analyzer   analysis.Analyzer
	searchable [][]string // nil for all fields
}

func parseSettings(given map[string]string) (s settings, err error) {
	if s.analyzer, err = analysis.New(given["language"]); err != nil {
		return s, status.Errorf(codes.InvalidArgument, "the index setting language: %v", err)
	}
	names := strings.FieldsFunc(given["searchableAttributes"], func(r rune) bool { return r == ',' })
	if len(names) > maxSearchable {
		return s, status.Errorf(codes.InvalidArgument, "the index setting searchableAttributes has %d fields, and the limit is %d", len(names), maxSearchable)
	}
	for _, name := range names {
		switch name = strings.TrimSpace(name); name {
		case "":
		case "*":
			return settings{analyzer: s.analyzer}, nil
		default:
			path, err := filter.ParsePath(name)
			if err != nil {
				return s, status.Errorf(codes.InvalidArgument, "the index setting searchableAttributes: %v", err)
			}
			s.searchable = append(s.searchable, path)
		}
	}
	return s, nil
}

func (i Info) settings() (settings, error) {
	var given map[string]string
	if err := json.Unmarshal(i.Properties, &given); err != nil {
		return settings{}, err
	}
	return parseSettings(given)
}

// Properties checks the settings of a new index, and returns the JSON to store. A request may also have metadata that
// is meant for another engine, so unknown names only get a warning.
func (s *Store) Properties(index string, given map[string]string) (string, error) {
	if _, err := parseSettings(given); err != nil {
		return "", err
	}
	kept := make(map[string]string)
	var ignored []string
	for name, value := range given {
		if slices.Contains(known, name) {
			kept[name] = value
		} else {
			ignored = append(ignored, name)
		}
	}
	if ignored != nil {
		slices.Sort(ignored)
		names := strings.Join(ignored, ", ")
		s.log.Warn("this search store ignores some settings of an index", "index", index,
			"ignored", printable.Head(names, 200), "known", strings.Join(known, ", "))
	}
	return filter.JSON(kept), nil
}

// fields returns the searchable parts of a query's fields, or nil for all.
func (s settings) fields(asked [][]string) (fields [][]string, _ error) {
	if len(asked) == 0 {
		return s.searchable, nil
	}
	if s.searchable == nil {
		return asked, nil
	}
	isBelow := func(path, parent []string) bool {
		return len(path) >= len(parent) && slices.Equal(path[:len(parent)], parent)
	}
	for _, path := range asked {
		before := len(fields)
		for _, searchable := range s.searchable {
			if isBelow(path, searchable) {
				fields = append(fields, path)
			} else if isBelow(searchable, path) {
				fields = append(fields, searchable)
			}
		}
		if len(fields) == before {
			return nil, status.Errorf(codes.InvalidArgument, "the field %q is not among the index's searchableAttributes: remove it from searchFields", strings.Join(path, "."))
		}
	}
	return fields, nil
}
