package binding

import (
	"encoding/json"
	"net/http"
	"strconv"

	contrib "github.com/dapr/components-contrib/bindings"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// group is the name of the operations in the Configuration's spec.api.
const group = "bindings"

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	return []httpapi.Route{{
		Methods: []string{http.MethodPost, http.MethodPut}, Path: "/v1.0/bindings/{name}", Group: group, Version: "v1",
		Name: "InvokeBinding", Handler: b.invoke,
	}}
}

type invokeBody struct {
	Operation contrib.OperationKind `json:"operation"`
	Data      json.RawMessage       `json:"data"`
	Metadata  map[string]string     `json:"metadata"`
}

var invokeForm = jsonbody.New(jsonbody.Rules{Content: []string{"data"}}, invokeBody{})

func (b *Block) invoke(w http.ResponseWriter, r *http.Request) error {
	var body invokeBody
	if err := httpapi.DecodeJSON(r, invokeForm.Of(&body)); err != nil {
		return err
	}
	if body.Data == nil {
		body.Data = json.RawMessage("null")
	}
	name := httpapi.Param(r, "name")
	req := contrib.InvokeRequest{Operation: body.Operation, Data: forDrivers(body.Data), Metadata: withTrace(body.Metadata, r.Header.Get)}
	// JSON can hold other text only as a string. Null stands for no text.
	var text string
	if b.sendsText(name, &req) && json.Unmarshal(body.Data, &text) == nil {
		req.Data = []byte(text)
	}
	resp, err := b.Invoke(r.Context(), name, req)
	if resp != nil { // also with an error
		for name, value := range resp.Metadata {
			if len(value) <= maxHeaderValue {
				w.Header().Set("metadata."+name, value)
			}
		}
	}
	switch {
	case err != nil:
		return err
	case resp == nil:
		return httpapi.Empty(w)
	case resp.ContentType != nil:
		w.Header().Set("Content-Type", *resp.ContentType)
	default:
		w.Header().Set("Content-Type", contentType(resp.Data, nil, resp.Metadata))
	}
	return httpapi.WriteJSON(w, http.StatusOK, json.RawMessage(resp.Data))
}

// typedOutput is an output binding that sends the data of a call as it is, under a content type that the call can choose.
type typedOutput interface {
	// ContentTypeOf returns the type of a call's data, or "" if the call declares none. It does not block.
	ContentTypeOf(req *contrib.InvokeRequest) string
}

// sendsText reports whether the binding would label the data of the call as something other than JSON.
func (b *Block) sendsText(name string, req *contrib.InvokeRequest) bool {
	open, err := b.bindings.Get(name)
	if err != nil { // Invoke reports it
		return false
	}
	defer open.Release()
	output, ok := open.Component.output.(typedOutput)
	if !ok {
		return false
	}
	declared := output.ContentTypeOf(req)
	return declared != "" && !jsonbody.IsType(declared)
}

// forDrivers returns a JSON string in a form that is also a string of Go, and other data as it is. Many drivers
// read text with strconv.Unquote, which knows neither \/ nor pairs such as \ud83d\ude00. The encoders of PHP
// and Python write these, and the drivers would store the text with its quotes and escapes.
func forDrivers(data json.RawMessage) []byte {
	if data[0] != '"' {
		return data
	}
	var text string
	if _, err := strconv.Unquote(string(data)); err == nil || json.Unmarshal(data, &text) != nil {
		return data
	}
	encoded, _ := json.Marshal(text) // every string has a JSON form
	return encoded
}

// maxHeaderValue is the size limit, in bytes, of metadata in the header of a response.
// Some clients refuse a response with more than 16 KiB of headers.
const maxHeaderValue = 4 << 10

// withTrace adds the trace headers of a request to the metadata of a call. Some drivers
// pass them on.
func withTrace(metadata map[string]string, get func(string) string) map[string]string {
	for _, name := range []string{"traceparent", "tracestate", "baggage"} {
		value := get(name)
		if name == "tracestate" {
			value = tracing.WithoutTurn(value)
		}
		if value != "" {
			if metadata == nil {
				metadata = make(map[string]string)
			}
			metadata[name] = value
		}
	}
	return metadata
}
