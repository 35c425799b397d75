package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// sidecarStart is how long the sidecar may take to get its certificate, and to open the object store.
	sidecarStart = 3 * time.Minute
	// schedulerTimeout limits one call, which the sidecar repeats while the scheduler has no leader.
	schedulerTimeout = 2 * time.Minute
)

// podSidecar is the transfer sidecar in the pod, which has the certificate for the scheduler, and the object store's driver.
type podSidecar struct {
	address, token string
	client         http.Client
}

// send returns the body of a successful response. A size of -1 is unknown.
func (s *podSidecar) send(ctx context.Context, method, path string, body io.Reader, size int64) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+s.address+path, body)
	if err != nil {
		return nil, err
	}
	request.ContentLength = size
	request.Header.Set("dapr-api-token", s.token)
	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotImplemented && strings.HasPrefix(path, backupapi.SchedulerPath) {
		return nil, errNoScheduler
	}
	var failure struct{ Message string }
	_ = json.NewDecoder(response.Body).Decode(&failure) // The status says enough.
	return nil, fmt.Errorf("the sidecar responds with %s: %s", response.Status, failure.Message)
}

// call sends JSON, unless in is nil, and decodes the response into out, unless that is nil.
func (s *podSidecar) call(ctx context.Context, method, path string, in, out any) (err error) {
	var text []byte
	if in != nil {
		if text, err = json.Marshal(in); err != nil {
			return err
		}
	}
	response, err := s.send(ctx, method, path, bytes.NewReader(text), int64(len(text)))
	if err != nil {
		return err
	}
	defer response.Close()
	if out == nil {
		_, err = io.Copy(io.Discard, response)
		return err
	}
	return json.NewDecoder(response).Decode(out)
}

// callScheduler is a Scheduler.
func (s *podSidecar) callScheduler(ctx context.Context, method schedulerapi.Method, call, response any) error {
	ctx, cancel := context.WithTimeout(ctx, schedulerTimeout)
	defer cancel()
	return s.call(ctx, http.MethodPost, backupapi.SchedulerPath+string(method), call, response)
}

func (s *podSidecar) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sidecarStart)
	defer cancel()
	for {
		err := s.call(ctx, http.MethodGet, "/v1.0/healthz/outbound", nil, nil)
		if err == nil {
			return nil
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf(`the pod's sidecar is not ready, so see its log and "dapr doctor -k": %w`, err)
		}
	}
}

// keep tells the sidecar that this program runs, and ends the sidecar at the end of ctx, so that the pod completes. If
// that fails, the sidecar ends a minute later by itself.
func (s *podSidecar) keep(ctx context.Context) {
	tell := func(ctx context.Context, path string) {
		ctx, cancel := context.WithTimeout(ctx, stateapi.AliveEvery)
		defer cancel()
		_ = s.call(ctx, http.MethodPost, path, nil, nil)
	}
	for backoff.Sleep(ctx, stateapi.AliveEvery) {
		tell(ctx, stateapi.AlivePath)
	}
	tell(context.WithoutCancel(ctx), "/v1.0/shutdown")
}
