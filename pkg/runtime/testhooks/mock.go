package testhooks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// This file connects a resource of a sidecar to "dapr test", which responds in place of a model, or records
// the calls of a model, an MCP server or an HTTPEndpoint.

// recordTimeout limits the time in which "dapr test" takes an exchange.
const recordTimeout = 30 * time.Second

// MockClient is the connection of one resource. It is safe for concurrent use.
type MockClient struct {
	url, token string
	records    bool
	transport  http.Transport

	mu      sync.Mutex
	secrets []string
}

type clientKey struct{}

// AttachMock returns a context with the MockClient of a resource, if its annotations ask for one. It then changes env, so
// that the MockClient learns the secrets that a recording must not have.
func AttachMock(ctx context.Context, annotations map[string]string, env *resource.Env) context.Context {
	record := annotations[testapi.RecordAnnotation]
	c := &MockClient{url: cmp.Or(record, annotations[testapi.AskAnnotation]), token: annotations[testapi.TokenAnnotation], records: record != ""}
	if c.url == "" {
		return ctx
	}
	c.transport.DisableKeepAlives = true // so there is nothing to close
	used := env.Used
	env.Used = func(store string, ref resource.SecretKeyRef, value string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !slices.Contains(c.secrets, value) {
			c.secrets = append(c.secrets, value)
		}
		if used != nil {
			used(store, ref, value)
		}
	}
	return context.WithValue(ctx, clientKey{}, c)
}

// Mock returns the MockClient of a resource that is mocked or replayed, or else nil.
func Mock(ctx context.Context) *MockClient { return clientOf(ctx, false) }

// Recorder returns the MockClient of a resource that is recorded, or else nil.
func Recorder(ctx context.Context) *MockClient { return clientOf(ctx, true) }

func clientOf(ctx context.Context, records bool) *MockClient {
	if c, _ := ctx.Value(clientKey{}).(*MockClient); c != nil && c.records == records {
		return c
	}
	return nil
}

// Ask returns the answer of the mock.
func (c *MockClient) Ask(ctx context.Context, q testapi.Question) (testapi.Response, error) {
	var body bytes.Buffer
	if err := gob.NewEncoder(&body).Encode(q); err != nil {
		return testapi.Response{}, err
	}
	return c.post(ctx, &body)
}

// Record passes an exchange to the recording. It counts as lost if ctx has ended, because the response is not the server's.
func (c *MockClient) Record(ctx context.Context, x testapi.Exchange) {
	if ctx.Err() != nil {
		x.Lost = "its caller has stopped waiting for the response"
	}
	c.mu.Lock()
	x.Secrets = slices.Clone(c.secrets)
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	var body bytes.Buffer
	if gob.NewEncoder(&body).Encode(x) == nil {
		_, _ = c.post(ctx, &body) // it fails only when the test has ended
	}
}

// RecordTool records the result of an MCP server's tool, or for "" the list of its tools. It does nothing if c is nil.
func (c *MockClient) RecordTool(ctx context.Context, tool string, arguments, result json.RawMessage) {
	if c == nil {
		return
	}
	q := testapi.Question{ListTools: true}
	if tool != "" {
		q = testapi.Question{Tool: tool, Body: string(arguments)}
	}
	c.Record(ctx, testapi.Exchange{Question: q, Response: testapi.Response{Body: string(result)}})
}

func (c *MockClient) post(ctx context.Context, body *bytes.Buffer) (response testapi.Response, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, body)
	if err != nil {
		return response, err
	}
	req.Header.Set(testapi.MockTokenHeader, c.token)
	res, err := c.transport.RoundTrip(req)
	if err != nil {
		return response, fmt.Errorf("call the mock: %w", err)
	}
	defer res.Body.Close()
	if err := gob.NewDecoder(res.Body).Decode(&response); err != nil {
		return response, fmt.Errorf("the mock responds with %s: %w", res.Status, err)
	}
	return response, nil
}
