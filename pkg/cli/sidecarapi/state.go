package sidecarapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// ErrConflict means that a key does not have the etag that a write or a deletion demands, or that a key to create exists.
var ErrConflict = errors.New("the store has refused the change")

// StateValue is a key with what the store has about it.
type StateValue struct {
	Key  string
	Data []byte
	// ETag is "" if the store has no versions, and Expires, a time in RFC 3339, if the value stays.
	ETag, Expires string
}

// StateWrite sets the value of a key.
type StateWrite struct {
	Key  string
	Data []byte
	// Raw stores the bytes as they are. Without it, Data must be JSON.
	Raw bool
	// ETag, unless it is "", is the version that the key must have. Create demands that the key has no value.
	ETag   string
	Create bool
	// TTL is the lifetime in whole seconds; 0 means the store's default.
	TTL time.Duration
}

// StateStores returns the names of the app's state stores, sorted.
func (c Client) StateStores(ctx context.Context) ([]string, error) {
	metadata, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, component := range metadata.Components {
		if strings.HasPrefix(component.Type, "state.") {
			names = append(names, component.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// StateKeys returns one page of keys, and the token of the next one or "". A page without keys can have a token.
func (c Client) StateKeys(ctx context.Context, store, prefix, token string, limit int) (keys []string, next string, err error) {
	var page struct {
		Keys  []string
		Token string
	}
	query := url.Values{"prefix": {prefix}, "token": {token}, "limit": {strconv.Itoa(limit)}}
	_, err = c.call(ctx, request{method: http.MethodGet, path: "/v1.0-alpha1/state" + segments(store, "keys") + "?" + query.Encode(), group: "state"}, &page)
	return page.Keys, page.Token, err
}

// GetState reads a key. Data and ETag are empty if it has no value.
func (c Client) GetState(ctx context.Context, store, key string) (StateValue, error) {
	res, err := c.call(ctx, request{method: http.MethodGet, path: keyPath(store, key) + "?metadata." + stateapi.AskExpiryKey + "=true", group: "state"}, nil)
	return StateValue{Key: key, Data: res.body, ETag: res.header.Get("Etag"), Expires: res.header.Get("metadata.ttlExpireTime")}, err
}

// SaveState writes a key. The error can wrap ErrConflict.
func (c Client) SaveState(ctx context.Context, store string, w StateWrite) error {
	query, concurrency := url.Values{}, ""
	if w.TTL > 0 {
		query.Set("metadata.ttlInSeconds", strconv.Itoa(int(w.TTL.Seconds())))
	}
	if w.Create {
		concurrency = "first-write"
	}
	if w.Raw || !utf8.ValidString(w.Key) { // JSON can carry neither
		query.Set("key", w.Key)
		query.Set("concurrency", concurrency)
		header := ifMatch(w.ETag)
		header.Set("Content-Type", "application/octet-stream")
		return c.changeState(ctx, http.MethodPut, "/v1.0-alpha1/state"+segments(store, "bytes")+"?"+query.Encode(), header, w.Data)
	}
	item := map[string]any{"key": w.Key, "value": json.RawMessage(w.Data), "options": map[string]string{"concurrency": concurrency}}
	if w.ETag != "" {
		item["etag"] = w.ETag
	}
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode([]any{item}); err != nil {
		return err
	}
	return c.changeState(ctx, http.MethodPost, "/v1.0/state"+segments(store)+"?"+query.Encode(), nil, body.Bytes())
}

// DeleteState deletes a key, if it has the etag or etag is "". The error can wrap ErrConflict.
func (c Client) DeleteState(ctx context.Context, store, key, etag string) error {
	return c.changeState(ctx, http.MethodDelete, keyPath(store, key), ifMatch(etag), nil)
}

// keyPath also escapes dots, because "." and ".." are keys.
func keyPath(store, key string) string {
	return "/v1.0/state" + strings.ReplaceAll(segments(store, key), ".", "%2E")
}

func ifMatch(etag string) http.Header {
	if etag == "" {
		return http.Header{}
	}
	return http.Header{"If-Match": {etag}}
}

func (c Client) changeState(ctx context.Context, method, path string, header http.Header, body []byte) error {
	_, err := c.call(ctx, request{method: method, path: path, header: header, body: body, group: "state"}, nil)
	if refusal := (*refusalError)(nil); errors.As(err, &refusal) && refusal.status == http.StatusConflict {
		return &refusalError{status: refusal.status, code: refusal.code, message: ErrConflict.Error(), meaning: ErrConflict}
	}
	return err
}
