package invoke

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// Under "dapr test", the sidecar of the called app applies its faults, and that of the caller records the attempts.
// The faults of an endpoint are applied by the caller's sidecar.

const (
	// injectedHeader signals to the caller's sidecar that a response comes from an injected fault. A proxied call has
	// it in its trailer.
	injectedHeader = "Dapr-Injected-Fault"
	// bodyWait is how long an injected error waits for the end of a streamed request.
	bodyWait = 20 * time.Second
)

// injectFaults applies the faults of this sidecar's app. If it returns a response or an error, the app does not get the
// call.
func (b *Block) injectFaults(ctx context.Context, hooks testhooks.Hooks, req *app.Request) (*app.Response, error) {
	return injectTargetFaults(ctx, hooks, "", b.o.App != nil && !b.o.App.Protocol().IsHTTP(), req)
}

// injectTargetFaults applies the faults of an endpoint, or of this sidecar's app if target is empty.
func injectTargetFaults(ctx context.Context, hooks testhooks.Hooks, target string, isGRPC bool, req *app.Request) (*app.Response, error) {
	err := hooks.Disturb(ctx, testapi.Site{App: target, Name: req.Path})
	injected, ok := errors.AsType[testapi.Injected](err)
	if !ok {
		return nil, err
	}
	if req.Body != nil {
		skipBody(ctx, req.Body)
	}
	resp := &app.Response{Status: int(injected), Header: http.Header{injectedHeader: {"true"}}}
	if isGRPC {
		resp.Status, resp.Message = int(apierror.GRPCCode(resp.Status)), injected.Error()
		return resp, nil
	}
	resp.Header.Set("Content-Type", "application/json")
	resp.Data, err = json.Marshal(map[string]string{"errorCode": "ERR_INJECTED_FAULT", "message": injected.Error()})
	return resp, err
}

// skipBody reads a request as an app would, so that the record has its body. A caller that sends the rest only after
// the response leaves a Read waiting, which the end of the call ends.
func skipBody(ctx context.Context, body io.Reader) {
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.CopyN(io.Discard, body, testapi.MaxContent+1) // the record says if it is incomplete
	}()
	select {
	case <-read:
	case <-ctx.Done():
	case <-time.After(bodyWait):
	}
}

// injectProxiedFaults applies the faults of this sidecar's app to a proxied call.
func injectProxiedFaults(ctx context.Context, hooks testhooks.Hooks, p *proxied) (*proxyResponse, error) {
	err := hooks.Disturb(ctx, testapi.Site{Name: p.method})
	if injected, ok := errors.AsType[testapi.Injected](err); ok {
		return &proxyResponse{failure: status.Error(apierror.GRPCCode(int(injected)), injected.Error()), end: func() {}}, nil
	}
	return nil, status.FromContextError(err).Err()
}

// injected reports whether the response comes from an injected fault, of this sidecar or another.
func (a *proxyResponse) injected() bool {
	return a.out == nil || a.Failure() != 0 && len(a.out.Trailer().Get(injectedHeader)) > 0
}

// seenBody keeps the beginning of a streamed body for the record. It never reads ahead, so the body remains a stream.
type seenBody struct {
	source io.Reader

	mu    sync.Mutex
	data  []byte // it only grows
	ended bool
}

func (s *seenBody) Read(p []byte) (int, error) {
	n, err := s.source.Read(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.data) <= testapi.MaxContent {
		s.data = append(s.data, p[:n]...)
	}
	s.ended = s.ended || errors.Is(err, io.EOF)
	return n, err
}

// sendAttempt makes one attempt of a call.
type sendAttempt = func(context.Context, *attempts) (*app.Response, error)

// recorded returns a function that makes an attempt and records it. It may replace the Body of the request.
func recorded(hooks testhooks.Hooks, to string, req *app.Request, attempt sendAttempt) sendAttempt {
	seen := &seenBody{source: req.Body, data: req.Data[:len(req.Data):len(req.Data)], ended: req.Body == nil}
	if req.Body != nil {
		req.Body = seen
	}
	about, length := testapi.Call{To: to, Verb: req.Verb, Method: strings.TrimPrefix(req.Path, "/"), Query: req.Query}, req.ContentLength
	return func(ctx context.Context, a *attempts) (*app.Response, error) {
		call := about
		call.Time = hooks.Now()
		resp, err := attempt(ctx, a)
		if err == nil {
			call.Status, call.Injected = new(resp.Status), resp.Header[injectedHeader] != nil
		}
		seen.mu.Lock()
		defer seen.mu.Unlock()
		call.Error, call.Truncated = reason(ctx, err), !seen.ended && int64(len(seen.data)) != length
		hooks.RecordCall(call, seen.data)
		return resp, err
	}
}

// proxyAttempt makes one attempt of a proxied call.
type proxyAttempt = func(context.Context, *proxied) (*proxyResponse, error)

// recordedProxy wraps an attempt of a proxied call so that it is recorded. Outside "dapr test" it returns attempt.
func (b *Block) recordedProxy(to string, attempt proxyAttempt) proxyAttempt {
	hooks := b.o.Hooks
	if hooks == nil {
		return attempt
	}
	return func(ctx context.Context, p *proxied) (*proxyResponse, error) {
		call := testapi.Call{Time: hooks.Now(), To: to, Method: strings.TrimPrefix(p.method, "/"), Truncated: true}
		resp, err := attempt(ctx, p)
		if call.Error = reason(ctx, err); err == nil {
			call.Status, call.Injected = new(resp.Failure()), resp.injected()
		}
		hooks.RecordCall(call, nil)
		return resp, err
	}
}

// reason describes why an attempt got no response. It is empty for a nil error.
func reason(ctx context.Context, err error) string {
	switch {
	case err == nil:
		return ""
	case ctx.Err() != nil:
		return context.Cause(ctx).Error() // such as the declared timeout
	}
	return withoutCode{err}.Error()
}
