package sidecarapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const (
	// maxResponse is the limit for a response that is read whole, in bytes.
	maxResponse = 256 << 20
	// maxRefusal is how much of an error response is read, in bytes.
	maxRefusal = 64 << 10
)

// request is a request to the HTTP API of a sidecar.
type request struct {
	method, path string
	header       http.Header
	// body is JSON, unless header has a content type.
	body []byte
	// stream replaces body, unless it is nil. It has size bytes; -1 means an unknown number.
	stream io.Reader
	size   int64
	// group is the route's group in the API lists. If it is "", the status 404 does not mean a missing route.
	group string
	// patient lifts AnswerTimeout, for a request that waits for the app.
	patient bool
}

// response is a successful response.
type response struct {
	header http.Header
	body   []byte
}

// refusalError is a response with a status of 300 or more.
type refusalError struct {
	status        int
	code, message string
	// meaning is nil, or the error for which callers test.
	meaning error
}

func (e *refusalError) Error() string { return e.message }

func (e *refusalError) Unwrap() error { return e.meaning }

// ErrorCode returns the code with which the sidecar has refused a call. It returns "" for other errors, such as a
// broken connection.
func ErrorCode(err error) string {
	if refusal := (*refusalError)(nil); errors.As(err, &refusal) {
		return refusal.code
	}
	return ""
}

// IsUnanswered reports whether a call has timed out, or has failed in the sidecar or in a server behind it. err may be nil.
func IsUnanswered(err error) bool {
	if refusal, ok := errors.AsType[*refusalError](err); ok && refusal.meaning == nil {
		return refusal.status >= http.StatusInternalServerError && refusal.status != http.StatusNotImplemented
	}
	return errors.Is(err, errNoResponse) || errors.Is(err, context.DeadlineExceeded)
}

// send sends a request, and returns the response whatever its status. The caller closes the body.
func (c Client) send(ctx context.Context, r request) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, "http://"+cmp.Or(c.host, "localhost")+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	if r.stream != nil && r.size != 0 {
		req.Body, req.GetBody, req.ContentLength = io.NopCloser(r.stream), nil, r.size
	}
	if symptom.IsIntrospection(ctx) {
		req.Header.Set(symptom.IntrospectionHeader, "1")
	}
	// A read causes no work in the apps, so its trace would only crowd theirs out. A call of an app's method has no group.
	isRead := r.method == http.MethodGet && r.group != ""
	if isRead || symptom.IsIntrospection(ctx) {
		req.Header.Set("Traceparent", "00-"+symptom.IntrospectionTraceID+"-0000000000000001-00")
	}
	if len(r.body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	maps.Copy(req.Header, r.header)
	if c.Token != "" {
		req.Header.Set("dapr-api-token", c.Token)
	}
	if c.kept != nil {
		return c.kept.Do(req)
	}
	return c.httpClient().Do(req)
}

// call sends a request and reads the response. It decodes the body into response, unless that is nil.
func (c Client) call(ctx context.Context, r request, resp any) (response, error) {
	if !r.patient {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, AnswerTimeout, errNoResponse)
		defer cancel()
	}
	res, err := c.send(ctx, r)
	if errors.Is(err, errNoResponse) {
		return response{}, errNoResponse
	}
	if err != nil {
		return response{}, err
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		return response{}, r.explain(readRefusal(res))
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponse+1))
	if len(body) > maxResponse {
		return response{}, fmt.Errorf("the response is larger than %d MiB; ask for less", maxResponse>>20)
	}
	if err == nil && resp != nil && res.StatusCode != http.StatusNoContent {
		err = json.Unmarshal(body, resp)
	}
	if err != nil {
		return response{}, fmt.Errorf("read the sidecar's response: %w", err)
	}
	return response{res.Header, body}, nil
}

// Stream sends a request whose body, which may be nil, has size bytes, or -1 if that is unknown. It has no timeout, and
// returns a successful response, whose body the caller closes. group is the route's group in the API lists. The error
// wraps ErrNoRoute if the sidecar lacks the route.
func (c Client) Stream(ctx context.Context, group, method, path string, body io.Reader, size int64) (*http.Response, error) {
	r := request{method: method, path: path, stream: body, size: size, group: group}
	res, err := c.send(ctx, r)
	if err != nil || res.StatusCode < http.StatusMultipleChoices {
		return res, err
	}
	defer res.Body.Close()
	refusal := readRefusal(res)
	if strings.HasSuffix(refusal.code, "NOT_FOUND") { // the route exists, and what its path names does not
		return nil, refusal
	}
	return nil, r.explain(refusal)
}

var errNoResponse = fmt.Errorf("the sidecar has not responded within %s", AnswerTimeout)

// ErrNoRoute means that the sidecar's API lists deny a route, or that the sidecar is Dapr's.
var ErrNoRoute = errors.New("the sidecar does not have this route")

// explain replaces a refusal whose fix is known.
func (r request) explain(refusal *refusalError) error {
	// These blocks respond with the statuses of a missing route about an instance, a topic or a broker.
	fromBlock := refusal.code == workflowapi.CodeNotFound || strings.HasPrefix(refusal.code, "ERR_PUBSUB_")
	switch {
	case refusal.status == http.StatusUnauthorized:
		return errors.New("the sidecar wants its API token: set DAPR_API_TOKEN")
	case r.group == "" || !capability.OperatorRoutes.Missing(refusal.status) || fromBlock:
		return refusal
	}
	return fmt.Errorf("%w: its API lists deny it (group %s), or it is Dapr's sidecar", ErrNoRoute, r.group)
}

// readRefusal reads an error response. The message is the sidecar's, or else the status and the start of the body.
func readRefusal(res *http.Response) *refusalError {
	code, message := readFailure(res)
	if code == "" {
		message = "status " + res.Status + after(message)
	}
	return &refusalError{status: res.StatusCode, code: code, message: message}
}

// readFailure returns the code and the message of an error of the sidecar. Of another body, such as an app's, it
// returns no code and the first 4 KiB.
func readFailure(res *http.Response) (code, message string) {
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxRefusal)) // a part says more than the error of reading
	var failure struct{ ErrorCode, Message string }
	if json.Unmarshal(body, &failure) == nil && failure.ErrorCode != "" && failure.Message != "" {
		return failure.ErrorCode, failure.Message
	}
	return "", strings.TrimSpace(string(body[:min(len(body), 4<<10)]))
}

// failed returns the error for a failed response. Its message is lead, and after a colon what the response says.
func failed(res *http.Response, lead string) error {
	code, message := readFailure(res)
	return &refusalError{status: res.StatusCode, code: code, message: lead + after(message)}
}

func after(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}

func segments(parts ...string) string {
	var path strings.Builder
	for _, part := range parts {
		path.WriteString("/" + url.PathEscape(part))
	}
	return path.String()
}
