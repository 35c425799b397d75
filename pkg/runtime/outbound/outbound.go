// Package outbound makes every call that leaves the sidecar: of a component, of
// the app and of another sidecar. It applies the time limit and the retries of
// the call's target and counts the call, so that no building block can forget
// them.
package outbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/hyperdapr/dapr/pkg/credential"
	"github.com/hyperdapr/dapr/pkg/internal/observability/introspection"
	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/svid"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// ErrTimeout is in the error of an attempt that took too long.
var ErrTimeout = errors.New("no response")

// Target is what the sidecar calls: a component, the app or other sidecars. The
// zero value is called once, without a time limit. It is safe for concurrent use.
type Target struct {
	// Timeout is how long one attempt may take. 0 means no limit.
	Timeout time.Duration
	// Retry says whether a failed attempt is repeated.
	Retry resiliency.Policy
	// IgnoresContext says that the target may go on after its context has ended. Its
	// calls run in a goroutine of their own, so that nobody waits for them longer.
	IgnoresContext bool
	// Metrics count the attempts, except those that introspection has marked. They may be nil.
	Metrics *telemetry.ComponentOperations
	// Declared returns the policies that the user has declared for the target, or nil. It
	// may be nil. A declared time-out replaces Timeout. Declared retries come before Retry.
	Declared func() *resiliency.Policies
	// Final reports that an error does not mean that the target fails, such as a wrong ETag.
	// So a declared policy does not repeat the call. It may be nil.
	Final func(error) bool
	// Attributes describe a component in the spans of the API calls that use it.
	Attributes []attribute.KeyValue
	// Fault begins each attempt, within its time limit. Its error is that of the attempt. It is nil outside "dapr test".
	Fault func(context.Context) error
	// Secrets are removed from the error of each attempt. They may be nil.
	Secrets *credential.Hider

	driver   bool         // its panic is an error, also without a time limit
	identity *svid.Source // for a driver's login; may be nil
	recorded recorded
}

// ToComponent returns the target for a component. obeysContext says that its
// driver returns when its context ends.
func ToComponent(rules *resiliency.Rules, spec resource.ResolvedComponent, obeysContext bool, metrics *telemetry.ComponentOperations) *Target {
	target := resiliency.ToComponent(spec.Category(), spec.Name)
	var identity *svid.Source
	if rules != nil {
		identity = rules.Identity
	}
	return &Target{
		driver: true, identity: identity, Timeout: timeoutOf(spec), IgnoresContext: !obeysContext, Metrics: metrics, Attributes: attributes(spec),
		Declared: func() *resiliency.Policies { return rules.For(target) },
		Fault:    Inject(hooksOf(rules), testhooks.Site{Component: spec.Name}),
		Secrets:  spec.Hider(),
		recorded: recordedAs(rules, symptom.Component, spec.Name),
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
		Fault: Inject(hooksOf(rules), testhooks.Site{Name: spec.Name}), recorded: recordedAs(rules, symptom.Events, spec.Name),
	}
}

// Call runs one operation and returns its result. operation is the index of the
// operation in the target's metrics. With a time limit, Call returns in time even
// if the target ignores its context; a later result is lost.
func Call[R any](ctx context.Context, t *Target, operation int, f func(context.Context) (R, error)) (R, error) {
	ctx = t.identity.Attach(ctx)
	if t.Fault != nil {
		f = behind(t.Fault, f)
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
	result, err := limit(ctx, start, t, f)
	if t.Metrics != nil && !introspection.Marked(ctx) {
		t.Metrics.Record(operation, start, err)
	}
	err = t.Secrets.Err(err)
	t.record(ctx, operation, err)
	return result, err
}

func limit[R any](ctx context.Context, start time.Time, t *Target, f func(context.Context) (R, error)) (R, error) {
	if t.Timeout == 0 && !t.driver {
		return f(ctx)
	}
	limited := ctx
	if t.Timeout > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, t.Timeout)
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
	if ctx.Err() != nil { // the target would do the work although the caller has left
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
		if ctx.Err() != nil { // the caller has left
			return none, ctx.Err()
		}
		return none, fmt.Errorf("%w within %s", ErrTimeout, t.Timeout)
	}
}

// recovered makes a panic of a driver an error.
func recovered[R any](ctx context.Context, f func(context.Context) (R, error)) (result R, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the component's driver failed: %v", p)
		}
	}()
	return f(ctx)
}
