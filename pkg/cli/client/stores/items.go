package stores

import (
	"context"
	"encoding/json"
	"net/http"
)

// Item is a document of an index, or a record of a collection. Its JSON matches the HTTP API.
type Item struct {
	ID string `json:"id"`
	// Content is the JSON object of a document.
	Content []byte `json:"content,omitzero"`
	// Values is a record's vector, and Payload the bytes stored with it. A document has neither.
	Values  []float32 `json:"values,omitempty"`
	Payload []byte    `json:"payload,omitzero"`
	// Metadata is a JSON object, or nil. That of a document has only strings.
	Metadata json.RawMessage `json:"metadata,omitempty"`
}

// items has the list of a request or a response, under the name of its kind.
type items struct {
	Documents []Item `json:"documents,omitempty"`
	Records   []Item `json:"records,omitempty"`
}

func (i items) all() []Item { return append(i.Documents, i.Records...) }

func (s Store) itemsPath(collection string, segments ...string) string {
	name := "vectors"
	if s.Kind == Search {
		name = "documents"
	}
	return s.collectionPath(collection, append([]string{name}, segments...)...)
}

// Items returns a page of whole items, and the token of the next page, which is "" after the last. The error wraps
// sidecarapi.ErrNoRoute if the sidecar lacks the route.
func (s Store) Items(ctx context.Context, collection string, page Page) (found []Item, next string, err error) {
	var out struct {
		items
		ContinuationToken string
	}
	err = s.call(ctx, http.MethodPost, s.itemsPath(collection, "list"), page, &out)
	return out.all(), out.ContinuationToken, s.explainListing(err)
}

// Get returns those of the items that exist. Unless whole is set, they lack content and values.
func (s Store) Get(ctx context.Context, collection string, ids []string, whole bool) ([]Item, error) {
	in := map[string]any{"ids": ids}
	if s.Kind == Search {
		in["includeContent"] = whole
	} else {
		in["includeValues"] = whole
	}
	var out items
	err := s.call(ctx, http.MethodPost, s.itemsPath(collection, "get"), in, &out)
	return out.all(), err
}

// Written is the result of Put.
type Written struct {
	// Rejected has the reasons for the items that were not written, by ID.
	Rejected map[string]string
	// Queued says that the store has not applied the write yet, so that it can still fail.
	Queued bool
}

// Put adds or replaces items, whose IDs differ. With wait, a store that queues writes applies this one before it responds.
func (s Store) Put(ctx context.Context, collection string, batch []Item, wait bool) (Written, error) {
	var in struct {
		items
		Options map[string]string `json:"options,omitempty"`
	}
	if s.Kind == Search {
		in.Documents = batch
	} else {
		in.Records = batch
	}
	if wait { // for less than sidecarapi.AnswerTimeout
		in.Options = map[string]string{"mode": "INDEXING_MODE_WAIT_FOR_COMPLETION", "waitTimeout": "45s", "onWaitTimeout": "INDEXING_WAIT_TIMEOUT_ACTION_FAIL_REQUEST"}
	}
	var out struct {
		FailedItems []struct {
			ID    string
			Error struct{ Message string }
		}
		Ack string
	}
	err := s.call(ctx, http.MethodPost, s.itemsPath(collection), in, &out)
	written := Written{Rejected: make(map[string]string), Queued: out.Ack == "INDEX_ACK_QUEUED"}
	for _, failed := range out.FailedItems {
		written.Rejected[failed.ID] = failed.Error.Message
	}
	return written, err
}
