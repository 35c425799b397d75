package mocks

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/grpc/codes"
)

// Answer is an answer of a mock, as users write it.
type Answer struct {
	Mock string `json:"mock"`
	// Method and Verb select calls of an app or an endpoint, and Operation those of a binding. An empty one allows all.
	// A Method that ends with * selects all that begin with the rest.
	Method    string `json:"method,omitempty"`
	Verb      string `json:"verb,omitempty"`
	Operation string `json:"operation,omitempty"`
	// Count is how many requests get the answer. 0 means no limit.
	Count int `json:"count,omitempty"`

	// Status is an HTTP status, or for a gRPC app also a gRPC code. 0 means 200. A binding fails from 400 on.
	Status int `json:"status,omitempty"`
	// Headers are those of an app or an endpoint, and Metadata is that of a binding.
	Headers  map[string]string `json:"headers,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`
	Payload

	data []byte
}

// Payload is a body as users write it.
type Payload struct {
	// Body is a string with the text, or any other JSON, which stands for itself.
	Body       json.RawMessage `json:"body,omitempty"`
	BodyBase64 []byte          `json:"bodyBase64,omitempty"`
}

func (p Payload) bytes() ([]byte, error) {
	var text string
	switch {
	case p.Body == nil:
		return p.BodyBase64, nil
	case p.BodyBase64 != nil:
		return nil, invalid("there is a body and a bodyBase64: give only one")
	case string(p.Body) != "null" && json.Unmarshal(p.Body, &text) == nil:
		return []byte(text), nil
	}
	return p.Body, nil
}

// complete checks an answer for its mock, and sets the defaults.
func (a *Answer) complete(m *mock) (err error) {
	forCalls, forBinding := a.Method != "" || a.Verb != "" || len(a.Headers) > 0, a.Operation != "" || len(a.Metadata) > 0
	a.Status, a.Method, a.Verb = cmp.Or(a.Status, http.StatusOK), strings.TrimPrefix(a.Method, "/"), strings.ToUpper(a.Verb)
	isCode := m.is(GRPCApp) && a.Status > 0 && a.Status <= int(codes.Unauthenticated)
	switch {
	case forCalls && m.is(Binding) && (forBinding || len(m.ports) == 1):
		return invalid("the binding %s has no method, verb or headers: use operation and metadata", a.Mock)
	case forBinding && !m.is(Binding):
		return invalid("%s is no binding, so it has no operation or metadata: use method and headers", a.Mock)
	case strings.Contains(a.Method, "?"):
		return invalid("the method %.100q has a query, which is not compared: remove it", a.Method)
	case a.Count < 0:
		return invalid("the count %d is negative: give the number of calls, or leave it out for all", a.Count)
	case !isCode && (a.Status < 200 || a.Status > 599):
		return invalid("the status %d is not valid: use one from 200 to 599, or for a gRPC app a code from 1 to 16", a.Status)
	}
	if a.data, err = a.bytes(); err != nil {
		return err
	}
	return a.completeHeaders()
}

func (a *Answer) completeHeaders() error {
	headers := make(map[string]string)
	if json.Valid(a.data) {
		headers["content-type"] = "application/json"
	} else if len(a.data) > 0 {
		headers["content-type"] = http.DetectContentType(a.data)
	}
	for name, value := range a.Headers {
		if value = strings.TrimSpace(value); !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return invalid("the header %.100q has a character that HTTP does not allow in its name or its value", name)
		}
		headers[strings.ToLower(name)] = value
	}
	delete(headers, "content-length") // the server knows it
	a.Headers = headers
	return nil
}

func (a *Answer) replaces(old *Answer) bool {
	return a.Count == 0 && old.Count == 0 && a.Method == old.Method && a.Verb == old.Verb && a.Operation == old.Operation
}

func (a *Answer) matches(r *Request) bool {
	prefix, open := strings.CutSuffix(a.Method, "*")
	return (a.Method == "" && !r.delivery || a.Method != "" && (a.Method == r.Method || open && strings.HasPrefix(r.Method, prefix))) &&
		(a.Verb == "" || a.Verb == r.Verb) && (a.Operation == "" || a.Operation == r.Operation)
}

// precision is higher for the narrower of two answers that match one request.
func (a *Answer) precision() int {
	prefix, open := strings.CutSuffix(a.Method, "*")
	n := 4 * (len(prefix) + len(a.Operation))
	if !open && prefix != "" {
		n += 2
	}
	return n + min(len(a.Verb), 1)
}

// take returns the oldest matching answer with a count, and uses up one of them. Without such an answer, it returns
// the most precise one, or nil.
func (m *mock) take(r *Request) (best *Answer) {
	for i, a := range m.answers {
		switch {
		case !a.matches(r):
		case a.Count > 0:
			if a.Count--; a.Count == 0 {
				m.answers = slices.Delete(m.answers, i, i+1)
			}
			return a
		case best == nil || a.precision() > best.precision():
			best = a
		}
	}
	if best == nil && r.delivery {
		return &Answer{Status: http.StatusOK}
	}
	return best
}
