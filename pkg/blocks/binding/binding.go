// Package binding is the building block that connects the app to other systems. The app
// calls them through output bindings, and receives their events from input bindings.
package binding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/binding/cronjob"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Driver is the driver of a binding. It also implements contrib.OutputBinding,
// contrib.InputBinding or both.
type Driver interface {
	Init(context.Context, contrib.Metadata) error
	io.Closer
}

// Undecided is a Driver that knows its directions only after Init.
type Undecided interface {
	// Directions returns the driver for each direction that it has, and nil for the other.
	Directions() (contrib.InputBinding, contrib.OutputBinding)
}

// Answered is an input binding that passes the app's response to an event on to its system. The handlers
// of other drivers return no response.
type Answered interface{ UsesAnswers() }

// Durable is an input binding whose system keeps all events while nobody reads. A sidecar whose app is down stops reading
// it, which leaves the events to other replicas. The events of other bindings wait in the sidecar.
type Durable interface{ KeepsUnreadEvents() }

// Checker is an output binding whose system has rules for names. Invoke is not called for a call that breaks one.
type Checker interface {
	// CheckCall returns an error that states the rule, if the metadata of a call breaks it. It does not block.
	CheckCall(metadata map[string]string) error
}

// Successor is a Driver that keeps its position only in memory.
type Successor interface {
	// Succeed is called after Init and before Read, with the last Successor that had the component's name, if there was
	// one. That may be of another type, may still be reading, or may be closed. Succeed does not block.
	Succeed(previous any)
}

// Drivers lists the compiled-in drivers of bindings.
var Drivers = component.Registry[Driver]{Settings: []string{"direction", "route"}}

// Options configures a Block. Only App and Namespace are optional.
type Options struct {
	// App receives the events. It is nil if the app takes no calls.
	App *app.Channel
	// Scheduler is nil if the sidecar has none. A cron binding with oncePerApp then fails with the text WhyNoScheduler.
	Scheduler      *schedulerclient.Client
	WhyNoScheduler string
	// Sessions tracks the "dapr run --join" sessions. It is nil unless the sidecar has opted in.
	Sessions *join.Registry
	// SaveState saves what a gRPC app returns as its response to an event.
	SaveState func(ctx context.Context, store string, items []*commonv1.StateItem) error
	// DiscoveryTimeout is how long the app may take to say whether it handles a binding.
	DiscoveryTimeout time.Duration
	// Grace is how long the app may process an event after the sidecar has stopped to
	// receive events.
	Grace time.Duration
	// AfterGrace calls cut when that time is over. It must not block. Nil means time.AfterFunc.
	AfterGrace func(grace time.Duration, cut func())
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of bindings and of the app.
	Rules *resiliency.Rules
	// Tracer makes a span for each event that the app gets. It may be nil.
	Tracer  *tracing.Tracer
	Log     *slog.Logger
	Metrics *telemetry.Metrics
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
	// Symptoms gets the requests that the app refuses. It may be nil.
	Symptoms *diagnostics.Recorder
}

// Block calls output bindings, and passes the events of input bindings to the app. It is
// safe for concurrent use.
type Block struct {
	o        Options
	log      *slog.Logger
	dropped  *prometheus.CounterVec
	calls    *telemetry.ComponentMetrics
	events   *telemetry.ComponentMetrics
	bindings *component.Set[*binding]
	statuses driverreport.Receivers
	crons    *cronjob.Jobs // nil without a scheduler
	// successors has the last Successor of each name.
	successors sync.Map
	// omittedLog rate-limits the warnings about metadata that does not reach the app.
	omittedLog rate.Sometimes
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
	_ block.Describer      = (*Block)(nil)
	_ block.Receiver       = (*Block)(nil)
)

// New returns a Block without bindings. Components opens them.
func New(o Options) *Block {
	if o.AfterGrace == nil {
		o.AfterGrace = func(grace time.Duration, cut func()) { time.AfterFunc(grace, cut) }
	}
	b := &Block{
		o: o, log: telemetry.Scope(o.Log, "dapr.runtime.processor.binding"),
		calls:  telemetry.NewComponentMetrics(o.Metrics, "output_binding", o.Namespace),
		events: telemetry.NewComponentMetrics(o.Metrics, "input_binding", o.Namespace, ""), // an event is no operation
	}
	b.omittedLog.Interval = time.Minute
	b.dropped = newDropCounter(o.Metrics)
	b.bindings = component.NewSet(component.Kind[*binding]{
		Category: "bindings", Check: Drivers.Check, Open: b.openBinding, Capabilities: (*binding).capabilities, Log: b.log,
	})
	if o.Scheduler != nil {
		b.crons = cronjob.New(o.Scheduler, b.mayReadCron, b.log)
	}
	return b
}

// Components returns the owner of the components of type "bindings.*".
func (b *Block) Components() component.Owner { return b.bindings }

// Describe adds the input bindings that cannot receive events to the metadata, with their reasons.
func (b *Block) Describe(res *runtimev1.GetMetadataResponse) { b.statuses.Describe(res) }

// binding is an open binding.
type binding struct {
	Driver
	spec       component.Spec
	output     contrib.OutputBinding // nil if the app cannot call it
	operations []string              // of output
	target     *outbound.Target      // for calls of output

	input    contrib.InputBinding // nil if the app gets no events
	declared bool                 // the metadata says that the app gets events
	route    string               // the path of an HTTP app that gets them
	events   *outbound.Target     // for the app
}

func (b *Block) openBinding(ctx context.Context, spec component.Spec) (*binding, error) {
	wanted, err := parseDirections(spec)
	if err != nil {
		return nil, fmt.Errorf("binding %s: %w", spec.LogName(), err)
	}
	driver, err := b.newDriver(spec)
	if err != nil {
		return nil, err
	}
	opened := &binding{Driver: driver, spec: spec, events: outbound.FromComponent(b.o.Rules, spec, b.events.Of(spec.Name))}
	route, _ := spec.Property("route")
	opened.route = "/" + strings.TrimPrefix(cmp.Or(route, spec.Name), "/")
	err = driver.Init(ctx, contrib.Metadata{Base: contribmetadata.Base{Name: spec.Name, Properties: maps.Clone(spec.Metadata)}})
	if err != nil && !errors.Is(err, dryrun.ErrStopped) { // a dry run goes on to check the directions
		component.CloseFailed(driver)
		return nil, fmt.Errorf("open binding %s: %w", spec.LogName(), err)
	}
	if err := opened.choose(wanted); err != nil { // a pluggable component knows its directions only now
		component.CloseFailed(driver)
		return nil, fmt.Errorf("binding %s: %w", spec.LogName(), err)
	}
	if err := dryrun.Stop(ctx); err != nil {
		component.CloseFailed(driver)
		return nil, err
	}
	if err := b.replaceCron(opened); err != nil {
		component.CloseFailed(driver)
		return nil, fmt.Errorf("binding %s: %w", spec.LogName(), err)
	}
	if s, ok := driver.(Successor); ok {
		if previous, known := b.successors.Swap(spec.Name, s); known {
			s.Succeed(previous)
		}
	}
	if b.o.App == nil && opened.input != nil && (opened.declared || opened.output == nil) {
		b.log.Warn("the app gets no events of binding " + spec.Name + ", because it has no port: set --app-port (appPort in a run file), or give the component scopes if it is for another app")
	}
	if opened.output == nil {
		return opened, nil
	}
	for _, o := range opened.output.Operations() {
		opened.operations = append(opened.operations, string(o))
	}
	opened.target = outbound.ToComponent(b.o.Rules, spec, Drivers.ObeysContext(spec), b.calls.Of(spec.Name, opened.operations...)).WithDriver(opened.output)
	return opened, nil
}

// capabilities returns the binding's directions, as the metadata API names them.
func (b *binding) capabilities() []string {
	var all []string
	if b.input != nil {
		all = append(all, "INPUT_BINDING")
	}
	if b.output != nil {
		all = append(all, "OUTPUT_BINDING")
	}
	return all
}

// choose sets the directions that the driver has and that the metadata "direction"
// allows. Without this metadata, all are allowed.
func (b *binding) choose(wanted directions) error {
	output, _ := b.Driver.(contrib.OutputBinding)
	input, _ := b.Driver.(contrib.InputBinding)
	if u, ok := b.Driver.(Undecided); ok {
		input, output = u.Directions()
	}
	if !wanted.input && !wanted.output {
		b.output, b.input = output, input
		return nil
	}
	if wanted.input {
		b.input, b.declared = input, true
	}
	if wanted.output {
		b.output = output
	}
	if b.output == nil && b.input == nil {
		return fmt.Errorf("metadata direction %q is not possible: %s has only the other direction", wanted.text, b.spec.Type)
	}
	return nil
}

// directions is the metadata direction. If neither is set, a binding has all that its driver has.
type directions struct {
	text          string
	input, output bool
}

func parseDirections(spec component.Spec) (d directions, err error) {
	d.text, _ = spec.Property("direction")
	if strings.TrimSpace(d.text) == "" {
		return d, nil
	}
	for name := range strings.SplitSeq(d.text, ",") {
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "input":
			d.input = true
		case "output":
			d.output = true
		default:
			return d, fmt.Errorf(`metadata direction %q is not known: use "input", "output" or "input, output"`, d.text)
		}
	}
	return d, nil
}

// Invoke calls an output binding for the app. The error is an *apierror.Error. Some
// drivers return a response together with an error, and so does Invoke. The response can
// be nil.
func (b *Block) Invoke(ctx context.Context, name string, req contrib.InvokeRequest) (*contrib.InvokeResponse, error) {
	if req.Operation == "" {
		return nil, errInvoke(name, errNoOperation)
	}
	open, err := b.bindings.Get(name)
	var missing *component.MissingError
	switch {
	case errors.As(err, &missing) && missing.Ignored != nil:
		return nil, errInvoke(name, fmt.Errorf("%w: %w", errNotFound(name), missing))
	case missing != nil && missing.Reason == nil:
		return nil, errInvoke(name, errNotFound(name))
	case err != nil:
		return nil, errInvoke(name, err)
	}
	defer open.Release()
	c := open.Component
	if c.output == nil {
		return nil, errInvoke(name, errNotFound(name))
	}
	operation := slices.Index(c.operations, string(req.Operation))
	if _, mocked := c.output.(*testMock); mocked {
		operation = 0
	}
	if operation < 0 {
		return nil, errInvoke(name, errUnknownOperation(name, string(req.Operation), c.operations))
	}
	if checker, ok := c.output.(Checker); ok {
		if err := checker.CheckCall(req.Metadata); err != nil {
			return nil, errRule(name, err)
		}
	}
	resp, err := outbound.Call(ctx, c.target, operation, func(ctx context.Context) (*contrib.InvokeResponse, error) {
		attempt := req // drivers change the request
		if attempt.Metadata = maps.Clone(req.Metadata); attempt.Metadata == nil {
			attempt.Metadata = make(map[string]string)
		}
		resp, err := c.output.Invoke(ctx, &attempt)
		looksUp := req.Operation == contrib.GetOperation || req.Operation == contrib.DeleteOperation
		switch {
		case errclass.SaysMissing(err) && looksUp: // For a write, it is the table or the bucket that is missing.
			err = errclass.MarkMissing(err)
		case errclass.SaysMissing(err), isWrongFileName(err):
			err = errclass.Rejected.Mark(err)
		}
		return resp, err
	})
	if err != nil {
		return resp, errInvoke(name, err)
	}
	return resp, nil
}
