// Package mcpworkflow has the built-in workflows of MCPServer resources, which list and call tools. The sidecar runs
// their turns and their activities itself, in the place of a worker of the app.
package mcpworkflow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpclient"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Servers has the MCPServer resources of a sidecar, and the connections to them. It is safe for concurrent use.
type Servers struct {
	appID   string
	tracer  *tracing.Tracer
	changed chan struct{}
	closing sync.WaitGroup

	mu       sync.Mutex
	declared map[string]*resource.MCPServerSpec
	open     map[string]*connection
	notOpen  map[string]error
}

type connection struct {
	*mcpclient.Client
	users sync.WaitGroup
	// recorder is nil unless "dapr test" records the server.
	recorder *testhooks.MockClient
}

var (
	_ block.Applier   = (*Servers)(nil)
	_ block.Describer = (*Servers)(nil)
	_ block.Closer    = (*Servers)(nil)
)

// New returns the Servers of an app, without a server. The tracer may be nil.
func New(appID string, tracer *tracing.Tracer) *Servers {
	return &Servers{appID: appID, tracer: tracer, changed: make(chan struct{}, 1), open: make(map[string]*connection), notOpen: make(map[string]error)}
}

// Apply implements block.Applier. It takes the names and the hooks. The connections follow through Open and Remove.
func (s *Servers) Apply(_ context.Context, set *resource.Settings) error {
	declared := make(map[string]*resource.MCPServerSpec)
	for _, server := range resource.Select[*resource.MCPServer](set.Resources) {
		declared[server.Name()] = &server.Server
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.declared = declared
	goroutine.Wake(s.changed)
	return nil
}

// Changed has a value after Apply. It is for one reader.
func (s *Servers) Changed() <-chan struct{} { return s.changed }

// Names returns the sorted names of the servers, also of those that are not connected.
func (s *Servers) Names() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.declared))
}

// Describe implements block.Describer.
func (s *Servers) Describe(res *runtimev1.GetMetadataResponse) {
	for _, name := range s.Names() {
		res.McpServers = append(res.McpServers, &runtimev1.MetadataMCPServer{Name: name})
	}
}

// Open connects to a server. Running calls finish with the connection that this one replaces.
func (s *Servers) Open(ctx context.Context, server *resource.MCPServer, o mcpclient.Options) error {
	o.Log = o.Log.With(slog.String("server", server.Name()))
	client, err := mcpclient.Connect(ctx, server.Server.Endpoint, o)
	if err == nil {
		c := &connection{Client: client, recorder: testhooks.Recorder(ctx)}
		if c.recorder != nil { // a replay needs the tools also if no workflow lists them
			c.recorder.RecordTool(ctx, "", nil, c.Tools(ctx))
		}
		s.replace(server.Name(), c)
	}
	return err
}

// NotOpen records why a server is not connected.
func (s *Servers) NotOpen(name string, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notOpen[name] = reason
}

// Remove closes the connection to a server, in the background, after its running calls.
func (s *Servers) Remove(name string) { s.replace(name, nil) }

func (s *Servers) replace(name string, next *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.open[name]; old != nil {
		s.closing.Go(func() {
			old.users.Wait()
			old.Close()
		})
	}
	delete(s.notOpen, name)
	if s.open[name] = next; next == nil {
		delete(s.open, name)
	}
}

// Close implements block.Closer. It waits until the removed connections are closed. A program that is left then
// finds the end of its input when the sidecar has exited.
func (s *Servers) Close(ctx context.Context) error {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		s.closing.Wait()
	}()
	select {
	case <-closed:
	case <-ctx.Done():
	}
	return nil
}

// spec returns the server of a workflow.
func (s *Servers) spec(op operation) (*resource.MCPServerSpec, error) {
	s.mu.Lock()
	spec := s.declared[op.server]
	s.mu.Unlock()
	switch {
	case op.server == "":
		return nil, op.notRegistered(fmt.Errorf("the names are %[1]sSERVER%[2]s and %[1]sSERVER%[3]sTOOL", prefix, listSuffix, callInfix))
	case spec == nil:
		return nil, op.notRegistered(fmt.Errorf("the app %s has no MCPServer %.200q, or that has a mistake, which the sidecar's log names%s",
			s.appID, op.server, nearest.Hint(op.server, s.Names())))
	}
	return spec, nil
}

// acquire waits for the connection to a server. The caller must count itself out of its users.
func (s *Servers) acquire(ctx context.Context, name string, patience time.Duration) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for pauses := (backoff.Doubling{First: 10 * time.Millisecond, Longest: 250 * time.Millisecond}); ; {
		s.mu.Lock()
		c, reason := s.open[name], s.notOpen[name]
		if c != nil {
			c.users.Add(1)
		}
		s.mu.Unlock()
		if c != nil {
			return c, nil
		}
		if err := pauses.Wait(ctx); err != nil {
			return nil, fmt.Errorf("not connected after %s: %w", patience, cmp.Or(reason, err))
		}
	}
}

// Run runs an activity whose name is Reserved. history is the stored one of the request's instance, if there is one. It
// fails only if ctx ends.
func (s *Servers) Run(ctx context.Context, history []*protos.HistoryEvent, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	output, err := s.perform(ctx, read(history), req)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	res := &protos.ActivityResponse{InstanceId: req.GetWorkflowInstance().GetInstanceId(), TaskId: req.GetTaskId()}
	if err != nil {
		res.FailureDetails = failureOf(err)
	} else {
		res.Result = wrapperspb.String(string(output))
	}
	return res, nil
}

func (s *Servers) perform(ctx context.Context, p progress, req *protos.ActivityRequest) (json.RawMessage, error) {
	// Any workflow can name this activity, also one of another app. It would get past the hooks.
	last := p.last()
	if !Reserved(p.op.name) || last == nil || last.ended || last.id != req.GetTaskId() || last.hook != nil ||
		last.execution != req.GetTaskExecutionId() || last.input != req.GetInput().GetValue() {
		return nil, fmt.Errorf("the activity %.200q is reserved: call %sSERVER%sTOOL as a child workflow", req.GetName(), prefix, callInfix)
	}
	spec, err := s.spec(p.op)
	if err != nil {
		return nil, err
	}
	var data payload
	if err := json.Unmarshal([]byte(last.input), &data); err != nil && p.op.calls() {
		return nil, fmt.Errorf("the input of the activity: %w", err)
	}
	trace := req.GetParentTraceContext()
	ctx = tracing.NewContext(ctx, tracing.Link{Parent: trace.GetTraceParent(), State: trace.GetTraceState().GetValue()})
	if !p.op.calls() {
		return s.list(ctx, p.op, spec)
	}
	output, err := s.call(ctx, p.op, spec, orEmpty(data.Arguments), last.execution)
	switch {
	case err == nil:
		return output, nil
	case errors.Is(err, mcpclient.ErrUnknownTool):
		return nil, p.op.notRegistered(err)
	}
	return p.op.failed(err), nil
}

// failed returns the result of a call that has ended with an error.
func (op operation) failed(err error) json.RawMessage {
	return errorResult(fmt.Errorf("the tool %s of the MCPServer %s: %w", op.tool, op.server, err))
}

func (s *Servers) list(ctx context.Context, op operation, spec *resource.MCPServerSpec) (json.RawMessage, error) {
	c, err := s.acquire(ctx, op.server, mcpclient.Timeout(spec.Endpoint))
	if err != nil {
		return nil, fmt.Errorf("the MCPServer %s: %w", op.server, err)
	}
	defer c.users.Done()
	tools := c.Tools(ctx)
	c.recorder.RecordTool(ctx, "", nil, tools)
	return tools, nil
}

func (s *Servers) call(ctx context.Context, op operation, spec *resource.MCPServerSpec, arguments json.RawMessage, id string) (json.RawMessage, error) {
	ctx, span := mcpclient.StartSpan(ctx, s.tracer, op.server, spec.Endpoint, op.tool, id)
	c, err := s.acquire(ctx, op.server, mcpclient.Timeout(spec.Endpoint))
	if err != nil {
		span.End(nil, arguments, nil, err)
		return nil, err
	}
	defer c.users.Done()
	output, err := c.Call(ctx, op.tool, arguments, id)
	span.End(c.Client, arguments, output, err)
	if err == nil {
		c.recorder.RecordTool(ctx, op.tool, arguments, output)
	} else {
		c.recorder.RecordTool(ctx, op.tool, arguments, op.failed(err))
	}
	return output, err
}
