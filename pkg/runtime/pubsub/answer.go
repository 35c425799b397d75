package pubsub

import (
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const (
	// maxKeptAnswer is how much of an HTTP app's error response a dead letter keeps, in bytes.
	maxKeptAnswer = 500
	// answerWait is how long the sidecar waits for the body of an error response, which may never end.
	answerWait = time.Second
)

// responseError is a failure with the start of the app's response body. The error's text omits the body, so it stays
// out of logs and spans. The error of a gRPC app needs none: it has the message of the status.
type responseError struct {
	error
	body []byte
}

// Unwrap returns the failure.
func (e *responseError) Unwrap() error { return e.error }

// withResponse adds the start of a response's body to err, which may be nil.
func withResponse(err error, body []byte) error {
	if err == nil {
		return nil
	}
	return &responseError{err, bytes.Clone(body[:min(len(body), maxKeptAnswer)])}
}

// responseOf returns what withResponse has added, or nil.
func responseOf(err error) []byte {
	if e, ok := errors.AsType[*responseError](err); ok {
		return e.body
	}
	return nil
}

// readErrorBody reads the start of an error response.
func readErrorBody(resp *app.Response) []byte {
	if resp.Body == nil {
		return resp.Data
	}
	timeout := time.AfterFunc(answerWait, func() { _ = resp.Close() }) // closing ends the read
	defer timeout.Stop()
	body, _ := io.ReadAll(io.LimitReader(resp.Reader(), maxKeptAnswer)) // the status is the failure, so a read error adds nothing
	return body
}
