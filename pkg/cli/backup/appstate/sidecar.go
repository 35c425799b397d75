package appstate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// batchTimeout limits a call with one batch, which a throttled store may write row by row. A scan has no limit,
	// because its time depends on the size of the store.
	batchTimeout = time.Hour
	// batchesInFlight lets the CLI, the sidecar and the database work at the same time.
	batchesInFlight = 3
)

var errSlowBatch = fmt.Errorf("the sidecar has not finished a request within %s: check the store and the scheduler", batchTimeout)

// sidecar calls a transfer sidecar.
type sidecar struct{ client sidecarapi.Client }

// awaitReady waits until the components are open.
func (s sidecar) awaitReady(ctx context.Context) error {
	deadline := time.Now().Add(sidecarapi.AnswerTimeout)
	for {
		ready, reason, err := s.client.Outbound(ctx)
		if ready {
			return nil
		}
		if err != nil {
			reason = err.Error()
		}
		if time.Now().After(deadline) || !backoff.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("the sidecar is not ready: %s", reason)
		}
	}
}

// keepAlive tells the sidecar that the CLI runs, until ctx ends. It fails if the sidecar goes silent.
func (s sidecar) keepAlive(ctx context.Context) error {
	deadline := time.Now().Add(stateapi.AliveTimeout)
	for {
		attempt, cancel := context.WithTimeout(ctx, stateapi.AliveTimeout/4)
		err := s.call(attempt, http.MethodPost, stateapi.AlivePath, nil, nil)
		cancel()
		if err == nil {
			deadline = time.Now().Add(stateapi.AliveTimeout)
		} else if time.Now().After(deadline) {
			return fmt.Errorf("the sidecar has not responded for %s: %w", stateapi.AliveTimeout, err)
		}
		if !backoff.Sleep(ctx, stateapi.AliveEvery) {
			return nil
		}
	}
}

// postJSON is post for a body in JSON.
func (s sidecar) postJSON(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return s.post(ctx, path, body, out)
}

// post is call with batchTimeout.
func (s sidecar) post(ctx context.Context, path string, body []byte, out any) error {
	ctx, cancel := context.WithTimeoutCause(ctx, batchTimeout, errSlowBatch)
	defer cancel()
	return s.call(ctx, http.MethodPost, path, body, out)
}

// call sends a request, and decodes the response into out, unless that is nil.
func (s sidecar) call(ctx context.Context, method, path string, body []byte, out any) error {
	response, err := s.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer response.Close()
	data, err := io.ReadAll(io.LimitReader(response, maxPayload))
	if err == nil && out != nil {
		err = json.Unmarshal(data, out)
	}
	if err != nil {
		return fmt.Errorf("read the sidecar's response: %w", err)
	}
	return nil
}

// open sends a request, and returns the body of a successful response.
func (s sidecar) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	response, err := s.client.Stream(ctx, "state", method, path, bytes.NewReader(body), int64(len(body)))
	if failed, ok := errors.AsType[*url.Error](err); ok { // the URL means nothing to the user
		return nil, fmt.Errorf("call the sidecar: %w", failed.Err)
	}
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}
