package meilisearch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
)

// The attributes of a document that are not the app's.
const (
	idField       = "id"
	metadataField = "daprMetadata"
	payloadField  = "daprPayload"
)

// The settings of an index that an app can choose.
const (
	filterable = "filterableAttributes"
	sortable   = "sortableAttributes"
	searchable = "searchableAttributes"
)

// primaryKey is a property of every index.
const primaryKey = "primaryKey"

// Meilisearch allows only these names. So the name of an index needs no escaping in a path.
var (
	validIndex = regexp.MustCompile(`^[\w-]{1,400}$`)
	validID    = regexp.MustCompile(`^[\w-]{1,511}$`)
)

func checkID(id string) error {
	if !validID.MatchString(id) {
		return status.Error(codes.InvalidArgument, "an ID in Meilisearch must have 1 to 511 ASCII letters, digits, hyphens and underscores")
	}
	return nil
}

// storable returns those of the IDs that can exist. One of the others would fail the whole request.
func storable(ids []string) []string {
	return slices.DeleteFunc(append([]string{}, ids...), func(id string) bool { return !validID.MatchString(id) })
}

// onIndex is call for a route of an index.
func (c *client) onIndex(ctx context.Context, method, index, route string, in, out any) error {
	if !validIndex.MatchString(index) {
		return status.Errorf(codes.InvalidArgument, "the name %q is not valid in Meilisearch: use ASCII letters, digits, hyphens and underscores", index)
	}
	err := c.call(ctx, method, "indexes/"+index+route, in, out)
	if isMissing(err) {
		return c.missing(index)
	}
	return err
}

// require returns an error unless the index exists. A write would create it, without its settings.
func (c *client) require(ctx context.Context, index string) error {
	return c.onIndex(ctx, http.MethodGet, index, "", nil, nil)
}

const (
	// queueTimeout limits the wait for the task that creates or deletes an index.
	queueTimeout = 10 * time.Minute
	// requestTimeout limits each request during that wait, unless the component has a timeout.
	requestTimeout = 5 * time.Second
)

// QueueTimeout implements retrieval.Queuer.
func (*client) QueueTimeout() time.Duration { return queueTimeout }

// untilDone waits for a task for as long as the context allows.
var untilDone = retrieval.Write{Wait: retrieval.MaxWait}

// watchful returns a client that notices a silent server long before queueTimeout.
func (c *client) watchful() *client {
	limited := *c
	limited.http.Timeout = cmp.Or(c.http.Timeout, requestTimeout)
	return &limited
}

// write queues a task and waits as w says. It reports whether the task is still in the queue.
func (c *client) write(ctx context.Context, method, index, route string, in any, w retrieval.Write) (queued bool, err error) {
	var accepted struct {
		TaskUID uint64 `json:"taskUid"`
	}
	if err := c.onIndex(ctx, method, index, route, in, &accepted); err != nil {
		return false, err
	}
	if w.Wait == 0 {
		return true, nil
	}
	waiting := ctx
	if w.ContinueAsync {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, w.Wait)
		defer cancel()
	}
	err = c.await(waiting, accepted.TaskUID)
	switch {
	case isMissing(err):
		return false, c.missing(index)
	case ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded):
		return true, nil
	case errors.Is(err, context.DeadlineExceeded):
		return false, fmt.Errorf("the task %d is still in the queue of Meilisearch, and will run later: %w", accepted.TaskUID, err)
	}
	return false, err
}

func (c *client) await(ctx context.Context, uid uint64) error {
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		var task struct {
			Status string       `json:"status"`
			Error  *serverError `json:"error"`
		}
		err := c.call(ctx, http.MethodGet, fmt.Sprint("tasks/", uid), nil, &task)
		switch {
		case err != nil, task.Status == "succeeded":
			return err
		case task.Error != nil:
			return task.Error
		case task.Status != "enqueued" && task.Status != "processing":
			return status.Errorf(codes.Aborted, "the task %d of Meilisearch has the status %.40q", uid, task.Status)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}

// create makes an index by setting its settings. That is a single task, so no failure leaves an index without them.
func (c *client) create(ctx context.Context, index string, settings object) error {
	c = c.watchful()
	err := c.require(ctx, index)
	if err == nil {
		return c.exists(index)
	}
	if status.Code(err) != codes.NotFound {
		return err
	}
	_, err = c.write(ctx, http.MethodPatch, index, "/settings", settings, untilDone)
	return err
}

// attributeLists splits the values of an app's settings at their commas. It refuses other settings than the allowed ones.
func attributeLists(given map[string]string, allowed ...string) (map[string][]string, error) {
	lists := make(map[string][]string)
	for key, value := range given {
		if key == primaryKey && value == idField { // an export has it among the properties
			continue
		}
		if !slices.Contains(allowed, key) {
			return nil, status.Errorf(codes.InvalidArgument, "%.60q is not a setting of this store: use %s", key, strings.Join(allowed, ", "))
		}
		for name := range strings.SplitSeq(value, ",") {
			if name = strings.TrimSpace(name); name != "" {
				lists[key] = append(lists[key], name)
			}
		}
	}
	return lists, nil
}

// indexSettings is what the drivers read of an index's settings.
type indexSettings struct {
	// Filterable has names, and objects with patterns if another client has set them.
	Filterable []any                 `json:"filterableAttributes"`
	Sortable   []any                 `json:"sortableAttributes"`
	Searchable []any                 `json:"searchableAttributes"`
	Localized  []localizedAttributes `json:"localizedAttributes"`
	Embedders  map[string]struct {
		Dimensions int `json:"dimensions"`
	} `json:"embedders"`
	Pagination struct {
		MaxTotalHits int `json:"maxTotalHits"`
	} `json:"pagination"`
}

func (c *client) settings(ctx context.Context, index string) (s indexSettings, err error) {
	err = c.onIndex(ctx, http.MethodGet, index, "/settings", nil, &s)
	return s, err
}

func (s indexSettings) properties() map[string]string {
	described := map[string]string{primaryKey: idField}
	for key, list := range map[string][]any{filterable: s.Filterable, sortable: s.Sortable, searchable: s.Searchable} {
		var names []string
		for _, entry := range list {
			if name, ok := entry.(string); ok && name != "*" {
				names = append(names, name)
			}
		}
		if names != nil {
			described[key] = strings.Join(names, ",")
		}
	}
	if code := languageOf(s.Localized); code != "" {
		described[language] = code
	}
	return described
}

func (c *client) count(ctx context.Context, index string) (uint64, error) {
	var stats struct {
		Documents uint64 `json:"numberOfDocuments"`
	}
	err := c.onIndex(ctx, http.MethodGet, index, "/stats", nil, &stats)
	return stats.Documents, err
}

// maxIndexes limits a list of indexes.
const maxIndexes = 100000

func (c *client) list(ctx context.Context) ([]string, error) {
	var page struct {
		Results []struct {
			UID string `json:"uid"`
		} `json:"results"`
		Total int `json:"total"`
	}
	if err := c.call(ctx, http.MethodGet, fmt.Sprint("indexes?limit=", maxIndexes), nil, &page); err != nil {
		return nil, err
	}
	if page.Total > maxIndexes {
		return nil, status.Errorf(codes.OutOfRange, "Meilisearch has %d indexes, and at most %d can be listed", page.Total, maxIndexes)
	}
	var names []string
	for _, index := range page.Results {
		names = append(names, index.UID)
	}
	return names, nil
}

func (c *client) drop(ctx context.Context, index string) error {
	_, err := c.watchful().write(ctx, http.MethodDelete, index, "", nil, untilDone)
	return err
}

// put adds or replaces documents of an index that the caller has just found.
func (c *client) put(ctx context.Context, index string, documents []object, w retrieval.Write) (queued bool, err error) {
	if len(documents) == 0 {
		return false, nil
	}
	return c.write(ctx, http.MethodPost, index, "/documents?primaryKey="+idField, documents, w)
}

func (c *client) remove(ctx context.Context, index string, ids []string, w retrieval.Write) (queued bool, err error) {
	ids = storable(ids)
	if err := c.require(ctx, index); err != nil || len(ids) == 0 {
		return false, err
	}
	return c.write(ctx, http.MethodPost, index, "/documents/delete-batch", ids, w)
}

// removeMatching deletes the documents that pass a filter. attribute names a path.
func (c *client) removeMatching(ctx context.Context, index string, f *filter.Expr, attribute func([]string) (string, error), w retrieval.Write) (queued bool, err error) {
	condition, err := compile(f, attribute)
	if err != nil {
		return false, err
	}
	// Only the task would find that an attribute is not filterable, and nobody may wait for that.
	if err := c.onIndex(ctx, http.MethodPost, index, "/documents/fetch", object{"filter": condition, "limit": 0}, nil); err != nil {
		return false, err
	}
	return c.write(ctx, http.MethodPost, index, "/documents/delete", object{"filter": condition}, w)
}

// withAttribute returns a list of attributes that has name once.
func withAttribute(list []string, name string) []string {
	if slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}

// fetch returns the documents that exist.
func fetch[Document any](ctx context.Context, c *client, index string, ids []string, withVectors bool) ([]Document, error) {
	if ids = storable(ids); len(ids) == 0 {
		return nil, c.require(ctx, index)
	}
	var page struct {
		Results []Document `json:"results"`
	}
	err := c.onIndex(ctx, http.MethodPost, index, "/documents/fetch", object{"ids": ids, "limit": len(ids), "retrieveVectors": withVectors}, &page)
	return page.Results, err
}
