package binding

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// testMock is the driver of a binding that "dapr test" has replaced by a mock. It has both directions and all operations.
type testMock struct {
	url, token string
	transport  http.Transport
	// handler is nil while the sidecar does not know whether the app handles the events. It points to nil if it does not.
	handler atomic.Pointer[contrib.Handler]
}

// newDriver returns the driver of a component, or that of its mock.
func (b *Block) newDriver(spec component.Spec) (Driver, error) {
	if token := spec.Metadata[testapi.MockTokenSetting]; token != "" && b.o.Hooks != nil {
		return &testMock{url: spec.Metadata[testapi.MockURLSetting], token: token}, nil
	}
	return Drivers.New(spec, component.DriverLog(b.log, spec))
}

// Init implements Driver.
func (*testMock) Init(context.Context, contrib.Metadata) error { return nil }

// Close implements Driver.
func (m *testMock) Close() error {
	m.transport.CloseIdleConnections()
	return nil
}

// UsesAnswers implements Answered.
func (*testMock) UsesAnswers() {}

// Operations implements contrib.OutputBinding. All calls count as this one.
func (*testMock) Operations() []contrib.OperationKind { return []contrib.OperationKind{"mock"} }

// Invoke implements contrib.OutputBinding.
func (m *testMock) Invoke(ctx context.Context, call *contrib.InvokeRequest) (*contrib.InvokeResponse, error) {
	body, err := json.Marshal(testapi.MockCall{Operation: string(call.Operation), Data: call.Data, Metadata: call.Metadata})
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, m.url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set(testapi.MockTokenHeader, m.token)
	res, err := m.transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("call the mock: %w", err)
	}
	defer res.Body.Close()
	var result testapi.MockResult
	switch err := json.NewDecoder(res.Body).Decode(&result); {
	case err != nil:
		return nil, fmt.Errorf("the mock responds with %s: %w", res.Status, err)
	case result.Error != "":
		return &contrib.InvokeResponse{Metadata: result.Metadata}, errors.New(result.Error)
	case len(result.Data)+len(result.Metadata) == 0:
		return nil, nil //nolint:nilnil // as drivers without a response do
	}
	return &contrib.InvokeResponse{Data: result.Data, Metadata: result.Metadata, ContentType: result.ContentType}, nil
}

// Read implements contrib.InputBinding. It returns only when ctx has ended.
func (m *testMock) Read(ctx context.Context, handler contrib.Handler) error {
	m.handler.Store(&handler)
	<-ctx.Done()
	m.handler.Store(nil)
	return nil
}

// Trigger passes an event of a mocked binding to the app under "dapr test", and waits until the app is ready for it.
// The result is nil if the app does not handle the binding.
func (b *Block) Trigger(ctx context.Context, e testapi.MockEvent) (result *testapi.MockResult, _ error) {
	if b.o.App == nil || !b.bindings.Declared(e.Binding) {
		return result, nil
	}
	open, err := b.bindings.Get(e.Binding)
	if err != nil {
		return nil, err
	}
	m, ok := open.Component.input.(*testMock)
	open.Release()
	if !ok {
		return result, nil
	}
	handler := m.handler.Load()
	for ; handler == nil; handler = m.handler.Load() {
		if !backoff.Sleep(ctx, 5*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
	if *handler != nil {
		result = new(testapi.MockResult)
		if result.Data, err = (*handler)(ctx, &contrib.ReadResponse{Data: e.Data, Metadata: e.Metadata}); err != nil {
			result.Error = err.Error()
		}
	}
	return result, nil
}
