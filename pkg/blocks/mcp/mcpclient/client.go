// Package mcpclient lists and calls the tools of one server of the Model Context Protocol, with the protocol's
// official SDK. It adds credentials, limits, and new sessions in place of broken ones.
package mcpclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

const (
	// defaultTimeout limits a call, and the first connection, if the resource has no timeout.
	defaultTimeout = 30 * time.Second
	// refreshTimeout limits the wait for a new list of tools when there is an older one, and for a ping.
	refreshTimeout           = 5 * time.Second
	firstPause, longestPause = 100 * time.Millisecond, 2 * time.Second
	// maxCalls limits the calls of one server that run at once. Others wait.
	maxCalls = 256
	// callIDKey is the key in a call's _meta whose value stays the same when the call is repeated.
	callIDKey = "io.dapr/callId"
)

// ErrUnknownTool means that the server does not list the tool.
var ErrUnknownTool = errors.New("the server has no such tool")

// Options configure a Client. JWT and Patient may be empty.
type Options struct {
	// Env resolves references. They are resolved again for each session.
	Env resource.Env
	// JWT returns the sidecar's JWT for an audience, or false.
	JWT func(audience string) (string, bool)
	// MaxMessage limits each message of the server, and its list of tools, in bytes.
	MaxMessage int
	// Patient makes Connect retry temporary errors until the timeout.
	Patient bool
	Log     *slog.Logger
}

// Client is the connection to a server. It is safe for concurrent use. Its errors have no secrets.
type Client struct {
	endpoint resource.MCPEndpoint
	o        Options
	calls    chan struct{}
	// connecting has a value while a caller opens a session.
	connecting chan struct{}
	current    atomic.Pointer[session]
	// latest is the last session that was opened, also after its end.
	latest     atomic.Pointer[session]
	tools      atomic.Pointer[toolList]
	background sync.WaitGroup
}

// Timeout returns the time limit of the calls of an endpoint.
func Timeout(e resource.MCPEndpoint) time.Duration {
	if h, _ := e.HTTP(); h != nil {
		return cmp.Or(time.Duration(h.Timeout), defaultTimeout)
	}
	return cmp.Or(time.Duration(e.Stdio.Timeout), defaultTimeout)
}

// Connect opens a session and lists the tools. The endpoint must be valid. ctx does not limit
// the life of the Client: call Close.
func Connect(ctx context.Context, endpoint resource.MCPEndpoint, o Options) (*Client, error) {
	c := &Client{endpoint: endpoint, o: o, calls: make(chan struct{}, maxCalls), connecting: make(chan struct{}, 1)}
	ctx, cancel := limited(ctx, Timeout(endpoint))
	defer cancel()
	for pauses := (backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true}); ; {
		_, err := c.session(ctx)
		if err == nil {
			return c, nil
		}
		if kind := kindOf(err); !o.Patient || kind != busy && kind != interrupted || pauses.Wait(ctx) != nil {
			return nil, err
		}
	}
}

// Close ends the session, and the program if there is one. No other method may run then, or later.
func (c *Client) Close() {
	if s := c.current.Load(); s != nil {
		c.drop(s)
	}
	c.background.Wait()
}

func limited(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, timeoutError(limit))
}

// timeoutError has the limit that a request has exceeded.
type timeoutError time.Duration

func (e timeoutError) Error() string {
	return fmt.Sprintf("no response within %s; raise the timeout of the MCPServer if it needs longer", time.Duration(e))
}

// session returns the open session, or opens one.
func (c *Client) session(ctx context.Context) (*session, error) {
	select {
	case c.connecting <- struct{}{}:
		defer func() { <-c.connecting }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if s := c.current.Load(); s != nil {
		return s, nil
	}
	s, err := connect(ctx, c.endpoint, c.o)
	if err != nil {
		return nil, err
	}
	tools, err := s.list(ctx)
	if err != nil {
		s.close()
		return nil, err
	}
	c.tools.Store(tools)
	c.current.Store(s)
	c.latest.Store(s)
	return s, nil
}

// drop lets later calls open another session. Running calls finish in this one.
func (c *Client) drop(s *session) {
	if c.current.CompareAndSwap(s, nil) {
		c.background.Go(s.close)
	}
}

// refresh asks the server for its tools. The last list stays if that fails.
func (c *Client) refresh(ctx context.Context) (err error) {
	for range 2 {
		var s *session
		if s, err = c.session(ctx); err != nil {
			return err
		}
		var tools *toolList
		if tools, err = s.list(ctx); err == nil {
			c.tools.Store(tools)
		}
		if kindOf(err) != stale {
			break
		}
		c.drop(s)
	}
	return err
}

// Tools returns a ListToolsResult with all pages, as JSON. If the server does not respond, it is the last known one.
func (c *Client) Tools(ctx context.Context) json.RawMessage {
	ctx, cancel := limited(ctx, min(refreshTimeout, Timeout(c.endpoint)))
	defer cancel()
	if err := c.refresh(ctx); err != nil {
		c.o.Log.Warn("the MCP server does not list its tools, so the last list is used", "error", err)
	}
	return c.tools.Load().encoded
}

// Call returns the server's CallToolResult as it was sent. arguments is a JSON object, and id identifies the call to
// the server. Call tries again, within the timeout, only while the tool cannot have run or the server asks for that.
func (c *Client) Call(ctx context.Context, tool string, arguments json.RawMessage, id string) (json.RawMessage, error) {
	select {
	case c.calls <- struct{}{}:
		defer func() { <-c.calls }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	ctx, cancel := limited(ctx, Timeout(c.endpoint))
	defer cancel()
	pauses, renewed := backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true}, false
	params := &mcp.CallToolParams{Name: tool, Arguments: arguments, Meta: newMeta(ctx, id)}
	for {
		result, err := c.attempt(ctx, params, arguments)
		kind := kindOf(err)
		if kind != busy && (kind != stale || renewed) {
			return result, err
		}
		if renewed = kind == stale; !renewed && pauses.Wait(ctx) != nil {
			return nil, fmt.Errorf("not available for %s: %w", Timeout(c.endpoint), err)
		}
	}
}

// newMeta returns the _meta of a call. It has the trace context, because a program gets no headers.
func newMeta(ctx context.Context, id string) mcp.Meta {
	meta, link := mcp.Meta{callIDKey: id}, tracing.FromContext(ctx)
	for _, key := range link.Keys() {
		if value := link.Get(key); value != "" {
			meta[key] = value
		}
	}
	return meta
}

func (c *Client) attempt(ctx context.Context, params *mcp.CallToolParams, arguments json.RawMessage) (json.RawMessage, error) {
	var err error
	if c.tools.Load().admit(params.Name, arguments) != nil { // the tools may have changed
		if err = c.refresh(ctx); err == nil {
			err = c.tools.Load().admit(params.Name, arguments)
		}
	}
	var s *session
	if err == nil {
		s, err = c.session(ctx)
	}
	if kindOf(err) == interrupted { // but not the call itself
		return nil, &fault{busy, err}
	}
	if err != nil {
		return nil, err
	}
	result, err := s.call(ctx, params)
	switch {
	case kindOf(err) == stale:
		c.drop(s)
	case kindOf(err) == interrupted:
		err = fmt.Errorf("%w; the tool may have run, so the call is not repeated", err)
	case err != nil && ctx.Err() != nil:
		c.background.Go(func() { // a slow tool alone is no reason to end a session, which may have state
			if !s.alive() {
				c.drop(s)
			}
		})
	}
	return result, err
}

// toolList has the tools of a server.
type toolList struct {
	names []string
	// required has the names of the arguments that each tool needs.
	required map[string][]string
	encoded  json.RawMessage
}

func newToolList(tools []*mcp.Tool) (_ *toolList, err error) {
	l := &toolList{required: make(map[string][]string, len(tools))}
	for _, tool := range tools {
		schema, _ := tool.InputSchema.(map[string]any)
		listed, _ := schema["required"].([]any)
		var required []string
		for _, name := range listed {
			if name, ok := name.(string); ok {
				required = append(required, name)
			}
		}
		l.names, l.required[tool.Name] = append(l.names, tool.Name), required
	}
	l.encoded, err = json.Marshal(map[string]any{"tools": tools})
	return l, err
}

// admit returns an error for a call that the server would refuse.
func (l *toolList) admit(tool string, arguments json.RawMessage) error {
	required, known := l.required[tool]
	if !known {
		return fmt.Errorf("%w%s", ErrUnknownTool, nearest.Hint(tool, l.names))
	}
	var given map[string]json.RawMessage
	if err := json.Unmarshal(arguments, &given); err != nil {
		return errors.New("the arguments are not a JSON object")
	}
	if missing := slices.DeleteFunc(slices.Clone(required), func(name string) bool { return given[name] != nil }); len(missing) > 0 {
		return fmt.Errorf("missing required arguments: %s", strings.Join(missing, ", "))
	}
	return nil
}

// kind says what may follow an error.
type kind int

const (
	// permanent errors would come again.
	permanent kind = iota
	// responded is a permanent error of JSON-RPC.
	responded
	// busy means that the server has not taken the request, and may take it later.
	busy
	// stale means that the request was not taken, because the session has ended or its credentials are too old.
	stale
	// interrupted is a temporary error after which the request may have had its effect.
	interrupted
)

// fault is an error with a kind.
type fault struct {
	kind kind
	error
}

func (f *fault) Unwrap() error { return f.error }

func kindOf(err error) kind {
	if f, ok := errors.AsType[*fault](err); ok {
		return f.kind
	}
	return permanent
}
