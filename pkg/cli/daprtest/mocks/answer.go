package mocks

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// Answer is an answer of a mock, as users write it.
type Answer struct {
	Mock string `json:"mock"`
	// Method and Verb select calls of an app or an endpoint, and Operation those of a binding. An empty one allows all.
	// A Method that ends with * selects all that begin with the rest. For an MCP server, Method is the tool.
	Method    string `json:"method,omitempty"`
	Verb      string `json:"verb,omitempty"`
	Operation string `json:"operation,omitempty"`
	// Contains selects the calls that have this text in their body, or for a model in their last message.
	Contains string `json:"contains,omitempty"`
	// Count is how many requests get the answer. 0 means no limit.
	Count int `json:"count,omitempty"`

	// Status is an HTTP status, or for a gRPC app also a gRPC code. 0 means 200. A binding, a model and a tool fail from 400 on.
	Status int `json:"status,omitempty"`
	// Headers are the response headers of an app or an endpoint. Metadata is a binding's response metadata.
	Headers  map[string]string `json:"headers,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`
	Payload
	// Delay is a duration of Go: the real time that passes before the answer.
	Delay string `json:"delay,omitempty"`

	// ToolCalls, FinishReason and Usage describe a model's response. Only the mock of a model may have them.
	ToolCalls    []testapi.ToolCall `json:"toolCalls,omitempty"`
	FinishReason string             `json:"finishReason,omitempty"`
	Usage        *testapi.Usage     `json:"usage,omitempty"`
	// Description and InputSchema describe the tool of an MCP server.
	Description string          `json:"description,omitempty"`
	InputSchema json.RawMessage `json:"inputSchema,omitempty"`

	data  []byte
	delay time.Duration
	// source is the place of the answer in a file, or is empty.
	source string
	// recorded is set if the answer is from a recording.
	recorded *testapi.Response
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

// checkFields returns an error for a field that the mock does not have.
func (a *Answer) checkFields(m *mock) error {
	hasCalls := m.is(HTTPApp) || m.is(GRPCApp) || m.is(Endpoint)
	forBinding := a.Operation != "" || len(a.Metadata) > 0
	forCalls := a.Verb != "" || a.Method != "" && !m.is(MCPServer) || len(a.Headers) > 0 && !m.is(Model)
	switch {
	case forCalls && m.is(Binding) && (forBinding || !hasCalls):
		return invalid("the binding %s has no method, verb or headers: use operation and metadata", a.Mock)
	case forBinding && !m.is(Binding):
		return invalid("%s is no binding, so it has no operation or metadata: use method and headers", a.Mock)
	case forCalls && !hasCalls && m.is(Model):
		return invalid("the model %s has no method or verb: select its calls with contains", a.Mock)
	case forCalls && !hasCalls:
		return invalid("the MCPServer %s has no verb or headers: name its tool in method", a.Mock)
	case (len(a.ToolCalls) > 0 || a.FinishReason != "" || a.Usage != nil) && !m.is(Model):
		return invalid("%s is no model, so it has no toolCalls, finishReason or usage", a.Mock)
	case a.describesTool():
		return a.checkTool(m)
	}
	return nil
}

// complete checks an answer for its mock, and sets the defaults.
func (a *Answer) complete(m *mock) (err error) {
	a.Status, a.Method, a.Verb = cmp.Or(a.Status, http.StatusOK), strings.TrimPrefix(a.Method, "/"), strings.ToUpper(a.Verb)
	if err := a.checkFields(m); err != nil {
		return err
	}
	isCode := m.is(GRPCApp) && a.Status > 0 && a.Status <= int(codes.Unauthenticated)
	a.delay, err = schedule.ParseDuration(cmp.Or(a.Delay, "0"))
	switch {
	case err != nil || a.delay < 0 || a.delay > maxDelay:
		return invalid("the delay %.100q is not a duration such as 500ms or 2s, of at most %s", a.Delay, maxDelay)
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
	if err := a.completeToolCalls(); err != nil {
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
	return a.Count == 0 && old.Count == 0 && a.Method == old.Method && a.Verb == old.Verb && a.Operation == old.Operation && a.Contains == old.Contains
}

func (a *Answer) matches(r *Request) bool {
	prefix, open := strings.CutSuffix(a.Method, "*")
	return (a.Method == "" && !r.delivery || a.Method != "" && (a.Method == r.Method || open && strings.HasPrefix(r.Method, prefix))) &&
		(a.Verb == "" || a.Verb == r.Verb) && (a.Operation == "" || a.Operation == r.Operation) && strings.Contains(r.text(), a.Contains)
}

// precision is higher for the narrower of two answers that match one request.
func (a *Answer) precision() []int {
	prefix, open := strings.CutSuffix(a.Method, "*")
	n := 4 * (len(prefix) + len(a.Operation))
	if !open && prefix != "" {
		n += 2
	}
	return []int{min(len(a.Contains), 1), n + min(len(a.Verb), 1), len(a.Contains)}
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
		case best == nil || slices.Compare(a.precision(), best.precision()) > 0:
			best = a
		}
	}
	if best == nil && r.delivery {
		return &Answer{Status: http.StatusOK}
	}
	return best
}
