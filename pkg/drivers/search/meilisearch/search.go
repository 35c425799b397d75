package meilisearch

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
)

type searchDriver struct {
	client
	log *slog.Logger
}

// NewSearch returns the driver of search.meilisearch.
func NewSearch(log *slog.Logger) search.Driver {
	return &searchDriver{client{missing: search.ErrNoIndex, exists: search.ErrIndexExists}, log}
}

// isReserved reports whether a top-level key belongs to the drivers or to Meilisearch.
func isReserved(key string) bool {
	return key == idField || key == metadataField || key == payloadField || strings.HasPrefix(key, "_")
}

// contentAttribute names a path in a filter or a sort. Names with a leading underscore are operators in Meilisearch.
func contentAttribute(path []string) (string, error) {
	if isReserved(path[0]) && path[0] != idField {
		return "", status.Errorf(codes.InvalidArgument, "the field %q is reserved in Meilisearch: name a field of the content", path[0])
	}
	return strings.Join(path, "."), nil
}

// CreateIndex implements search.Driver.
func (d *searchDriver) CreateIndex(ctx context.Context, index string, settings map[string]string) error {
	lists, err := attributeLists(settings, filterable, sortable, searchable, language)
	if err != nil {
		return err
	}
	chosen := object{
		filterable: lists[filterable], searchable: lists[searchable],
		sortable:       withAttribute(lists[sortable], idField), // Dapr sorts by the ID last
		"rankingRules": []string{"sort", "words", "typo", "proximity", "attribute", "exactness"},
	}
	if code := settings[language]; code != "" {
		locale, err := localeOf(code)
		switch {
		case err != nil:
			return err
		case locale == "":
			d.log.Warn("Meilisearch has no rules for the language of an index, so it detects the language of each text", "index", index, language, code)
		default:
			chosen["localizedAttributes"] = []localizedAttributes{{Patterns: []string{"*"}, Locales: []string{locale}}}
		}
	}
	return d.create(ctx, index, chosen)
}

// GetIndex implements search.Driver.
func (d *searchDriver) GetIndex(ctx context.Context, index string) (search.Index, error) {
	settings, err := d.settings(ctx, index)
	if err != nil {
		return search.Index{}, err
	}
	count, err := d.count(ctx, index)
	return search.Index{Documents: count, Properties: settings.properties()}, err
}

// ListIndexes implements search.Driver.
func (d *searchDriver) ListIndexes(ctx context.Context) ([]string, error) { return d.list(ctx) }

// DeleteIndex implements search.Driver.
func (d *searchDriver) DeleteIndex(ctx context.Context, index string) error {
	return d.drop(ctx, index)
}

// Put implements search.Driver. A task fails as a whole, so it gets no document that the server would refuse.
func (d *searchDriver) Put(ctx context.Context, index string, documents []search.Document, w retrieval.Write) (search.Written, error) {
	if err := d.require(ctx, index); err != nil {
		return search.Written{}, err
	}
	var accepted []object
	failed := make(map[string]error)
	for _, document := range documents {
		if stored, err := encodeDocument(document); err != nil {
			failed[document.ID] = err
		} else {
			accepted = append(accepted, stored)
		}
	}
	queued, err := d.put(ctx, index, accepted, w)
	return search.Written{Queued: queued, Failed: failed}, err
}

func encodeDocument(document search.Document) (object, error) {
	var content storedDocument // unlike Fields, this keeps all digits of a number
	if err := json.Unmarshal(document.Content, &content); err != nil {
		return nil, err
	}
	stored := object{idField: document.ID}
	for key, value := range content {
		if isReserved(key) {
			return nil, status.Errorf(codes.InvalidArgument, "the key %.60q is reserved in Meilisearch, like id, daprMetadata, daprPayload and all that begin with _: rename it", key)
		}
		stored[key] = value
	}
	if len(document.Metadata) > 0 {
		stored[metadataField] = document.Metadata
	}
	return stored, checkID(document.ID)
}

type storedDocument map[string]json.RawMessage

// id returns the ID, which is a string that needs no escapes, or an integer of another client.
func (s storedDocument) id() string { return strings.Trim(string(s[idField]), `"`) }

func (s storedDocument) decode() (document search.Document, err error) {
	document.ID = s.id()
	if err := s.read(metadataField, &document.Metadata); err != nil {
		return document, err
	}
	content := maps.Clone(s)
	maps.DeleteFunc(content, func(key string, _ json.RawMessage) bool { return isReserved(key) })
	document.Content, err = json.Marshal(content)
	return document, err
}

// read decodes an attribute, if the document has it.
func (s storedDocument) read(key string, into any) error {
	if s[key] == nil {
		return nil
	}
	if err := json.Unmarshal(s[key], into); err != nil {
		return fmt.Errorf("decoding %s of the document %.60s: %w", key, s[idField], err)
	}
	return nil
}

// Get implements search.Driver.
func (d *searchDriver) Get(ctx context.Context, index string, ids []string) ([]search.Document, error) {
	stored, err := fetch[storedDocument](ctx, &d.client, index, ids, false)
	if err != nil {
		return nil, err
	}
	return decodeAll(stored)
}

// List implements search.Driver.
func (d *searchDriver) List(ctx context.Context, index, cursor string, limit int) ([]search.Document, string, error) {
	stored, next, err := listPage[storedDocument](ctx, &d.client, index, cursor, limit, false)
	if err != nil {
		return nil, "", err
	}
	documents, err := decodeAll(stored)
	return documents, next, err
}

func decodeAll(stored []storedDocument) (documents []search.Document, err error) {
	documents = make([]search.Document, len(stored))
	for i, s := range stored {
		if documents[i], err = s.decode(); err != nil {
			return nil, err
		}
	}
	return documents, nil
}

// Delete implements search.Driver.
func (d *searchDriver) Delete(ctx context.Context, index string, ids []string, w retrieval.Write) (search.Written, error) {
	queued, err := d.remove(ctx, index, ids, w)
	return search.Written{Queued: queued}, err
}

// DeleteMatching implements search.Driver.
func (d *searchDriver) DeleteMatching(ctx context.Context, index string, f *filter.Expr, w retrieval.Write) (search.Written, error) {
	queued, err := d.removeMatching(ctx, index, f, contentAttribute, w)
	return search.Written{Queued: queued}, err
}
