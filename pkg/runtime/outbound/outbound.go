// Package outbound makes every call that leaves the sidecar: to a component, to the app or to another sidecar. It
// applies the queue, the timeout and the retries of the call's target and counts the call, so that no building block can
// forget them.
package outbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/svid"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// ErrTimeout is wrapped by the error of an attempt that timed out.
var ErrTimeout = errclass.Timeout.Mark(errors.New("no response"))

// Target is what the sidecar calls: a component, the app or other sidecars. The zero value is called once, without a
// timeout. It is safe for concurrent use.
type Target struct {
	// Timeout is how long one attempt may take after it has left the component's queue. 0 means no limit.
	Timeout time.Duration
	// Retry is the retry policy for failed attempts.
	Retry resiliency.Policy
	// IgnoresContext is true if the target may keep running after its context has ended. Its calls then run in a
	// separate goroutine, so that the caller can stop waiting.
	IgnoresContext bool
	// Metrics count the attempts, except those that introspection has marked. They may be nil.
	Metrics *telemetry.ComponentOperations
	// Declared returns the policies that the user has declared for the target, or nil. It may be nil. A declared
	// timeout replaces Timeout. Declared retries come before Retry.
	Declared func() *resiliency.Policies
	// Final reports whether an error is a normal result, such as an ETag mismatch, and not a failure of the target. A
	// declared policy does not retry after such an error. Final may be nil.
	Final func(error) bool
	// Attributes describe a component in the spans of the API calls that use it.
	Attributes []attribute.KeyValue
	// Fault runs at the start of each attempt, within its timeout. If it returns an error, the attempt fails with that
	// error. It is nil outside "dapr test".
	Fault func(context.Context) error
	// Secrets are removed from the error of each attempt. They may be nil.
	Secrets *secrettext.Hider

	driver   bool         // a panic becomes an error, even without a timeout
	identity *svid.Source // for a driver's authentication; may be nil
	recorded recorded
	// isWatched makes the symptoms follow the calls that do not fail too. pace is how soon those get a response.
	isWatched bool
	pace      diagnostics.Pace

	queue *admission.Queue // nil unless the target is a component
	// timeoutIncludesWait is set for a declared timeout without retries, which includes a request's wait in the queue.
	timeoutIncludesWait bool
}

// ToComponent returns the target for a component. obeysContext is true if its driver returns when its context ends.
func ToComponent(rules *resiliency.Rules, spec resource.ResolvedComponent, obeysContext bool, metrics *telemetry.ComponentOperations) *Target {
	target := resiliency.ToComponent(spec.Category(), spec.Name)
	var identity *svid.Source
	if rules != nil {
		identity = rules.Identity
	}
	return &Target{
		driver: true, identity: identity, Timeout: timeoutOf(spec), IgnoresContext: !obeysContext, Metrics: metrics, Attributes: attributes(spec),
		Declared: func() *resiliency.Policies { return rules.For(target) },
		Fault:    Inject(hooksOf(rules), testapi.Site{Component: spec.Name}),
		Secrets:  spec.Hider(),
		recorded: recordedAs(rules, symptom.Component, spec.Name),
		queue:    rules.Admission().Queue(spec.Name),

		isWatched: true,
	}
}

// attributes returns the names that Dapr gives to the attributes.
func attributes(spec resource.ResolvedComponent) []attribute.KeyValue {
	category := spec.Category()
	if category == "pubsub" {
		return []attribute.KeyValue{attribute.String("messaging.system", category)}
	}
	return []attribute.KeyValue{attribute.String("db.system", category), attribute.String("db.name", spec.Name), attribute.String("db.connection_string", category)}
}

// FromComponent returns the target for events that a component passes to the app.
func FromComponent(rules *resiliency.Rules, spec resource.ResolvedComponent, metrics *telemetry.ComponentOperations) *Target {
	target := resiliency.FromComponent(spec.Category(), spec.Name)
	return &Target{
		Metrics: metrics, Declared: func() *resiliency.Policies { return rules.For(target) },
		Fault: Inject(hooksOf(rules), testapi.Site{Name: spec.Name}), recorded: recordedAs(rules, symptom.Events, spec.Name),
		isWatched: spec.Category() == "bindings", pace: diagnostics.Handler, // A subscription follows its handlers itself.
	}
}

// Call runs one operation and returns its result. operation is the index of the operation in the target's metrics. With
// a timeout, Call returns in time even if the target ignores its context; a later result is lost.
func Call[R any](ctx context.Context, t *Target, operation int, f func(context.Context) (R, error)) (R, error) {
	ctx = t.identity.Attach(ctx)
	if t.Fault != nil {
		f = afterFault(t.Fault, f)
	}
	if t.Attributes != nil {
		tracing.Describe(ctx, "", t.Attributes...)
	}
	if t.Declared != nil {
		if p := t.Declared(); p != nil {
			return callDeclared(ctx, t, p, operation, f)
		}
	}
	if t.Retry.MaxRetries == 0 {
		return attempt(ctx, t, operation, f)
	}
	var result R
	err := resiliency.Do(ctx, t.Retry, func(ctx context.Context) (err error) {
		result, err = attempt(ctx, t, operation, f)
		return err
	})
	return result, err
}

// Do is Call for an operation without a result.
func Do(ctx context.Context, t *Target, operation int, f func(context.Context) error) error {
	_, err := Call(ctx, t, operation, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}

func attempt[R any](ctx context.Context, t *Target, operation int, f func(context.Context) (R, error)) (R, error) {
	if t.Timeout == 0 && t.Metrics == nil && !t.driver && t.recorded.in == nil {
		return f(ctx)
	}
	start := time.Now()
	call := t.begin(ctx, operation)
	result, err := queued(ctx, start, t, f)
	if t.hasRefused(err) { // the component has not failed, and its queue reports the refusal
		call.GivenUp()
		return result, err
	}
	if t.driver && errors.Is(err, context.DeadlineExceeded) { // the driver may have a timeout of its own
		err = errclass.Timeout.Mark(err)
	}
	if t.Metrics != nil && !symptom.IsIntrospection(ctx) {
		t.Metrics.Record(operation, start, err)
	}
	err = t.Secrets.Err(err)
	end(ctx, call, err)
	t.record(ctx, operation, err)
	return result, err
}

// isMistake reports whether an error is due to the request, and no retry can change it.
func (t *Target) isMistake(err error) bool {
	return err != nil && (t.Final != nil && t.Final(err) || errclass.Of(err) == errclass.Mistake)
}

func limit[R any](ctx context.Context, start time.Time, t *Target, f func(context.Context) (R, error)) (R, error) {
	if t.Timeout == 0 && !t.driver {
		return f(ctx)
	}
	limited := ctx
	if t.Timeout > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithDeadline(ctx, start.Add(t.Timeout))
		defer cancel()
	}
	if !t.IgnoresContext {
		result, err := recovered(limited, f)
		if err != nil && ctx.Err() == nil && t.Timeout > 0 && time.Since(start) >= t.Timeout {
			err = fmt.Errorf("%w within %s: %w", ErrTimeout, t.Timeout, err)
		}
		return result, err
	}
	var none R
	if ctx.Err() != nil { // the target would do the work although the caller has given up
		return none, ctx.Err()
	}
	type outcome struct {
		result R
		err    error
	}
	done := make(chan outcome, 1)
	go func() {
		result, err := recovered(limited, f)
		done <- outcome{result, err}
	}()
	select {
	case o := <-done:
		return o.result, o.err
	case <-limited.Done():
		if ctx.Err() != nil { // the caller has given up
			return none, ctx.Err()
		}
		return none, fmt.Errorf("%w within %s", ErrTimeout, t.Timeout)
	}
}

// recovered calls f, and converts a driver's panic into an error.
func recovered[R any](ctx context.Context, f func(context.Context) (R, error)) (result R, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the component's driver failed: %v", p)
		}
	}()
	return f(ctx)
}
