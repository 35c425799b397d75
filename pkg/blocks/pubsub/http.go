package pubsub

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/dapr/components-contrib/contenttype"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// group and subscribeGroup are the names of the operations in the Configuration's
// spec.api. errorCategory is a label of the metrics.
const (
	group          = "publish"
	subscribeGroup = "subscribe"
	errorCategory  = "pubsub"
)

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	route := func(path, version, name string, h httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{http.MethodPost, http.MethodPut}, Path: path, Group: group, Version: version, ErrorCategory: errorCategory,
			Name: name, Handler: h,
		}
	}
	return append([]httpapi.Route{
		route("/v1.0/publish/{pubsub}/{topic...}", "v1", "PublishEvent", b.publish),
		route("/v1.0/publish/bulk/{pubsub}/{topic...}", "v1", "BulkPublishEvent", b.publishBulk),
		route("/v1.0-alpha1/publish/bulk/{pubsub}/{topic...}", "v1alpha1", "BulkPublishEvent", b.publishBulk),
		{
			Methods: []string{http.MethodGet}, Path: "/v1.0-alpha1/watch/{pubsub}/{topic...}", Group: subscribeGroup, Version: "v1alpha1",
			ErrorCategory: errorCategory, Name: "WatchTopic", Handler: b.watch,
		},
	}, b.operatorRoutes()...)
}

func (b *Block) publish(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	err = b.Publish(r.Context(), httpapi.Param(r, "pubsub"), httpapi.Param(r, "topic"), envelope.Event{
		Data: body, ContentType: r.Header.Get("Content-Type"), Metadata: httpapi.Metadata(r), Trace: traceOfRequest(r), Baggage: baggageOfRequest(r),
	})
	if err != nil {
		return err
	}
	return httpapi.Empty(w)
}

func traceOfRequest(r *http.Request) envelope.Trace {
	return envelope.Trace{Parent: r.Header.Get(envelope.TraceParentKey), State: r.Header.Get(envelope.TraceStateKey)}
}

func baggageOfRequest(r *http.Request) string {
	return strings.Join(r.Header.Values(envelope.BaggageKey), ",")
}

// bulkEntry is an Entry as JSON.
type bulkEntry struct {
	EntryID     string            `json:"entryId"`
	Event       json.RawMessage   `json:"event"`
	ContentType string            `json:"contentType"`
	Metadata    map[string]string `json:"metadata"`
}

var bulkForm = jsonbody.New(jsonbody.Rules{Needed: []string{"event"}}, bulkEntry{})

func (b *Block) publishBulk(w http.ResponseWriter, r *http.Request) error {
	pubsub := httpapi.Param(r, "pubsub")
	topic := httpapi.Param(r, "topic")
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	// An error about the topic takes precedence over one about the body.
	if err := b.MayPublish(pubsub, topic); err != nil {
		return err
	}
	var list []bulkEntry
	if err := jsonbody.Unmarshal(r, body, bulkForm.Of(&list)); err != nil {
		return errList(pubsub, topic, b.o.AppID, err)
	}
	query := httpapi.Metadata(r)
	trace := traceOfRequest(r)
	entries := make([]Entry, len(list))
	for i, e := range list {
		data, err := e.data()
		if err != nil {
			return errEnvelope(pubsub, topic, b.o.AppID, err)
		}
		entries[i] = Entry{ID: e.EntryID, Event: envelope.Event{Data: data, ContentType: e.ContentType, Metadata: merge(query, e.Metadata), Trace: trace, Baggage: baggageOfRequest(r)}}
	}
	failed, err := b.BulkPublish(r.Context(), pubsub, topic, entries)
	if err != nil {
		return err
	}
	if len(failed) == 0 {
		return httpapi.Empty(w)
	}
	type failure struct {
		EntryID string `json:"entryId"`
		Error   string `json:"error"`
	}
	response := struct {
		FailedEntries []failure `json:"failedEntries"`
		ErrorCode     string    `json:"errorCode"`
	}{ErrorCode: codePublish}
	for _, f := range failed {
		response.FailedEntries = append(response.FailedEntries, failure{f.ID, f.Err.Error()})
	}
	return httpapi.WriteJSON(w, http.StatusInternalServerError, response)
}

// data returns the event's data. In JSON, text is a string and binary data is base64.
func (e *bulkEntry) data() ([]byte, error) {
	if contenttype.IsJSONContentType(e.ContentType) || envelope.IsCloudEvent(e.ContentType) {
		return e.Event, nil
	}
	var text string
	if err := json.Unmarshal(e.Event, &text); err != nil {
		if jsonbody.IsType(e.ContentType) {
			return e.Event, nil
		}
		return nil, errEntryType
	}
	if !contenttype.IsBinaryContentType(e.ContentType) {
		return []byte(text), nil
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, errEntryType
	}
	return data, nil
}
