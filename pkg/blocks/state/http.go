package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// group is the name of the operations in the Configuration's spec.api.
const group = "state"

// Routes returns the HTTP operations. Paths without a store use the default store.
func (b *Block) Routes() []httpapi.Route {
	get, del := []string{http.MethodGet}, []string{http.MethodDelete}
	write := []string{http.MethodPost, http.MethodPut}
	route := func(methods []string, path, name string, h httpapi.HandlerFunc) httpapi.Route {
		owner, _, _ := strings.Cut(path, "/{key") // no metric series for each key
		return httpapi.Route{
			Methods: methods, Path: path, Group: group, Version: "v1", MetricSegments: strings.Count(owner, "/"), Name: name,
			Handler: b.withAppID(h), YieldsToApp: strings.HasSuffix(path, "{key...}"),
		}
	}
	query := route(write, "/v1.0-alpha1/state/{store}/query", "QueryState", b.query)
	query.Version = "v1alpha1"
	keys := route(get, "/v1.0-alpha1/state/{store}/keys", "ListStateKeys", b.keys)
	keys.Version = "v1alpha1"
	saveBytes := route([]string{http.MethodPut}, "/v1.0-alpha1/state/{store}/bytes", "SaveStateBytes", named(b.saveBytes))
	saveBytes.Version, saveBytes.Extends = "v1alpha1", "v1"
	keyUsage := route(get, stateapi.KeyUsagePath, "GetEncryptionKeyUsage", b.rekey.ServeKeyUsage)
	keyUsage.Version, keyUsage.Extends, keyUsage.YieldsToApp = "v1alpha1", "v1", true
	reencrypt := route([]string{http.MethodPost}, stateapi.ReencryptPath, "ReencryptState", b.rekey.ServeReencrypt)
	reencrypt.Version, reencrypt.Extends, reencrypt.YieldsToApp = "v1alpha1", "v1", true
	return []httpapi.Route{
		route(get, "/v1.0/state/{store}/{key}", "GetState", named(b.get)),
		route(write, "/v1.0/state/{store}", "SaveState", named(b.save)),
		route(del, "/v1.0/state/{store}/{key}", "DeleteState", named(b.delete)),
		route(get, "/v1.0/state/{store}/{key...}", "GetState", named(b.get)),
		route(del, "/v1.0/state/{store}/{key...}", "DeleteState", named(b.delete)),
		route(write, "/v1.0/state/{store}/bulk", "GetBulkState", named(b.bulkGet)),
		route(write, "/v1.0/state/{store}/transaction", "ExecuteStateTransaction", named(b.transact)),
		query,
		keys,
		saveBytes,
		keyUsage,
		reencrypt,

		route(get, "/v1.0/state/{key}", "GetState", b.byDefault(b.get)),
		route(write, "/v1.0/state", "SaveState", b.byDefault(b.save)),
		route(del, "/v1.0/state/{key}", "DeleteState", b.byDefault(b.delete)),
	}
}

// withAppID adds the app ID to the details of an error about a missing store. Dapr does
// this only over HTTP.
func (b *Block) withAppID(h httpapi.HandlerFunc) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		err := h(w, r)
		var e *apierror.Error
		if errors.As(err, &e) && (e.Code == stateerr.CodeNotFound || e.Code == stateerr.CodeNotConfigured) {
			for _, d := range e.Details {
				if info, ok := d.(*errdetails.ErrorInfo); ok {
					info.Metadata = map[string]string{"appID": b.appID}
				}
			}
		}
		return err
	}
}

// storeHandler handles a request for a store.
type storeHandler func(w http.ResponseWriter, r *http.Request, store string) error

// named calls h with the store in the path.
func named(h storeHandler) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		return h(w, r, httpapi.Param(r, "store"))
	}
}

// byDefault calls h with the default store.
func (b *Block) byDefault(h storeHandler) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		store, err := b.defaultName()
		if err != nil {
			return err
		}
		return h(w, r, store)
	}
}

// decode decodes the body of a request for the store. If the store is missing, decode
// returns that error, even if the body is malformed.
func (b *Block) decode(r *http.Request, store string, body any) error {
	open, err := b.open(store)
	if err != nil {
		return err
	}
	open.Release()
	return httpapi.DecodeJSON(r, body, checkLists)
}

// maxItems limits the items of a list in a request. An item can need 100 times more
// memory than its JSON, such as {}.
const maxItems = 100_000

// checkLists returns an error if the body has a list with more than maxItems items. The
// lists of the API are the body itself or a field of it. Deeper ones belong to values,
// which are not decoded.
func checkLists(body []byte) error {
	level, items := 0, [3]int{} // how many each open list or object has, by level
	for i := 0; i < len(body); i++ {
		switch body[i] {
		case '"':
			for i++; i < len(body) && body[i] != '"'; i++ {
				if body[i] == '\\' {
					i++
				}
			}
		case '[', '{':
			if level++; level == 1 || level == 2 {
				items[level] = 1
			}
		case ']', '}':
			level--
		case ',':
			if level != 1 && level != 2 {
				continue
			}
			if items[level]++; items[level] > maxItems {
				return fmt.Errorf("a list has more than %d items: send several requests", maxItems)
			}
		}
	}
	return nil
}

func (b *Block) get(w http.ResponseWriter, r *http.Request, store string) error {
	if httpapi.Param(r, "key") == "" { // the URL is not that of a key
		return stateerr.EmptyKey(store)
	}
	item, err := b.Get(r.Context(), store, GetRequest{
		Key:         httpapi.Param(r, "key"),
		Consistency: httpapi.Query(r, "consistency"),
		Metadata:    httpapi.Metadata(r),
	})
	if err != nil {
		return err
	}
	header := w.Header()
	for k, v := range item.Metadata {
		header.Set("metadata."+k, v)
	}
	if item.ETag != "" {
		header.Set("Etag", item.ETag)
	}
	if len(item.Data) == 0 {
		return httpapi.Empty(w)
	}
	header.Set("Content-Type", "application/json")
	header.Set("Content-Length", strconv.Itoa(len(item.Data)))
	_, _ = w.Write(item.Data) // fails only if the client is gone
	return nil
}

// saveBody is a SaveRequest as JSON.
type saveBody struct {
	Key         jsonbody.Key      `json:"key"`
	Value       json.RawMessage   `json:"value"`
	ETag        string            `json:"etag"`
	Metadata    map[string]string `json:"metadata"`
	ContentType string            `json:"contentType"`
	Options     struct {
		Concurrency string `json:"concurrency"`
		Consistency string `json:"consistency"`
	} `json:"options"`
}

var saveForm = jsonbody.New(jsonbody.Rules{Needed: []string{"value"}}, saveBody{})

// request returns the SaveRequest. Metadata in the URL's query takes precedence.
func (s *saveBody) request(query map[string]string) SaveRequest {
	value := s.Value
	if value == nil {
		value = json.RawMessage("null")
	}
	return SaveRequest{
		Key:         string(s.Key),
		Value:       value,
		JSON:        true,
		ContentType: s.ContentType,
		Condition: Condition{
			ETag:        s.ETag,
			Concurrency: s.Options.Concurrency,
			Consistency: s.Options.Consistency,
			Metadata:    merge(s.Metadata, query),
		},
	}
}

func (b *Block) save(w http.ResponseWriter, r *http.Request, store string) error {
	var body []saveBody
	if err := b.decode(r, store, saveForm.Of(&body)); err != nil {
		return err
	}
	query := httpapi.Metadata(r)
	requests := make([]SaveRequest, len(body))
	for i := range body {
		requests[i] = body[i].request(query)
	}
	if err := b.Save(r.Context(), store, requests); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

// saveBytes stores the body as it is, as gRPC's SaveState does. The protocol does not have this operation.
func (b *Block) saveBytes(w http.ResponseWriter, r *http.Request, store string) error {
	value, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	request := SaveRequest{Key: httpapi.Query(r, "key"), Value: value, Condition: conditionOf(r)}
	if err := b.Save(r.Context(), store, []SaveRequest{request}); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

// conditionOf reads the options of a write from the request, for writes that have no options in their
// body.
func conditionOf(r *http.Request) Condition {
	return Condition{
		ETag:        r.Header.Get("If-Match"),
		Concurrency: httpapi.Query(r, "concurrency"),
		Consistency: httpapi.Query(r, "consistency"),
		Metadata:    httpapi.Metadata(r),
	}
}

func (b *Block) delete(w http.ResponseWriter, r *http.Request, store string) error {
	err := b.Delete(r.Context(), store, DeleteRequest{Key: httpapi.Param(r, "key"), Condition: conditionOf(r)})
	if err != nil {
		return err
	}
	return httpapi.Empty(w)
}

// itemBody is an Item as JSON.
type itemBody struct {
	Key      string            `json:"key"`
	Data     json.RawMessage   `json:"data,omitempty"`
	ETag     string            `json:"etag,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`
	Error    string            `json:"error,omitempty"`
}

func itemBodies(items []Item) ([]itemBody, error) {
	bodies := make([]itemBody, len(items))
	for i, item := range items {
		bodies[i] = itemBody{Key: item.Key, Data: item.Data, ETag: item.ETag, Metadata: item.Metadata, Error: item.Err}
		if len(item.Data) == 0 || json.Valid(item.Data) {
			continue
		}
		// The value was saved through gRPC and is not JSON. Encode it in base64.
		quoted, err := json.Marshal(item.Data)
		if err != nil {
			return nil, err
		}
		bodies[i].Data = quoted
	}
	return bodies, nil
}

type bulkGetBody struct {
	Keys        []jsonbody.Key    `json:"keys"`
	Parallelism int               `json:"parallelism"`
	Metadata    map[string]string `json:"metadata"`
}

var bulkGetForm = jsonbody.New(jsonbody.Rules{Needed: []string{"keys"}}, bulkGetBody{})

func (b *Block) bulkGet(w http.ResponseWriter, r *http.Request, store string) error {
	var body bulkGetBody
	if err := b.decode(r, store, bulkGetForm.Of(&body)); err != nil {
		return err
	}
	metadata := merge(body.Metadata, httpapi.Metadata(r))
	keys := make([]string, len(body.Keys))
	for i, key := range body.Keys {
		keys[i] = string(key)
	}
	items, err := b.BulkGet(r.Context(), store, keys, body.Parallelism, metadata)
	if err != nil {
		return err
	}
	bodies, err := itemBodies(items)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, bodies)
}

// operationBody is an Operation as JSON.
type operationBody struct {
	Operation string   `json:"operation"`
	Request   saveBody `json:"request"`
}

type transactionBody struct {
	Operations []operationBody   `json:"operations"`
	Metadata   map[string]string `json:"metadata"`
}

var transactionForm = jsonbody.New(jsonbody.Rules{
	Needed: []string{"operations", "operations.request"}, NeededFor: map[string]string{"operations.request.value": "upsert"},
}, transactionBody{})

func (b *Block) transact(w http.ResponseWriter, r *http.Request, store string) error {
	var body transactionBody
	if err := b.decode(r, store, transactionForm.Of(&body)); err != nil {
		return err
	}
	query := httpapi.Metadata(r)
	operations := make([]Operation, len(body.Operations))
	for i := range body.Operations {
		o := &body.Operations[i]
		operations[i] = Operation{Type: o.Operation, SaveRequest: o.Request.request(query)}
	}
	ctx := tracing.WithBaggage(tracing.NewContext(r.Context(), tracing.FromHeader(r.Header)), r.Header["Baggage"])
	if err := b.Transact(ctx, store, operations, body.Metadata); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

func (b *Block) query(w http.ResponseWriter, r *http.Request) error {
	if err := queryForm.CheckParams(r); err != nil {
		return err
	}
	query, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	page, err := b.Query(r.Context(), httpapi.Param(r, "store"), query, httpapi.Metadata(r))
	if err != nil {
		return err
	}
	if len(page.Items) == 0 && !page.hidden {
		return httpapi.Empty(w)
	}
	results, err := itemBodies(page.Items)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, struct {
		Results  []itemBody        `json:"results"`
		Token    string            `json:"token,omitempty"`
		Metadata map[string]string `json:"metadata,omitempty"`
	}{results, page.Token, page.Metadata})
}

const (
	defaultKeys = 100
	maxKeys     = 1000
)

var keysParams = jsonbody.Params([]string{"prefix"}, "limit", "token")

// keys lists keys. The protocol does not have this operation.
func (b *Block) keys(w http.ResponseWriter, r *http.Request) error {
	if err := keysParams.CheckParams(r); err != nil {
		return err
	}
	limit := defaultKeys
	if given := httpapi.Query(r, "limit"); given != "" {
		var err error
		if limit, err = strconv.Atoi(given); err != nil || limit < 1 || limit > maxKeys {
			return errKeysLimit(given)
		}
	}
	page, err := b.Keys(r.Context(), httpapi.Param(r, "store"), KeysRequest{
		Prefix: httpapi.Query(r, "prefix"), Limit: limit, Token: httpapi.Query(r, "token"),
	})
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, struct {
		Keys  []string `json:"keys"`
		Token string   `json:"token,omitempty"`
	}{page.Keys, page.Token})
}

// merge returns base with the entries of over. It may change base, but not over.
func merge(base, over map[string]string) map[string]string {
	switch {
	case len(over) == 0:
		return base
	case base == nil:
		return maps.Clone(over)
	}
	maps.Copy(base, over)
	return base
}

func errKeysLimit(limit string) *apierror.Error {
	return apierror.New(stateerr.CodeMalformed, http.StatusBadRequest, codes.InvalidArgument, "limit %q is not a number from 1 to %d", limit, maxKeys)
}
