// Package eventdrop has the reasons for which a sidecar gives up an event that nothing has handled.
package eventdrop

import (
	"context"
	"errors"
)

// Reason is the label "reason" of the counter of dropped events. It is also in the log and in the span.
type Reason string

// The reasons. docs/reference/publish-subscribe.md explains them to users.
const (
	NoRoute          Reason = "no_route"
	AppDropped       Reason = "app_dropped"
	RouteNotFound    Reason = "route_not_found"
	Expired          Reason = "expired"
	RetriesExhausted Reason = "retries_exhausted"
	WorkflowEnded    Reason = "workflow_ended"
	WorkflowRunning  Reason = "workflow_running"
	ProtectedTopic   Reason = "protected_topic"
	Foreign          Reason = "foreign"
	// DeadLetterRefused is for an event that the broker will never accept in the dead-letter topic.
	DeadLetterRefused Reason = "dead_letter_refused"
	// Removed is for events that the broker has removed before the app got them.
	Removed Reason = "removed"
)

type final struct {
	reason Reason
	text   string
	count  int64
}

func (e *final) Error() string { return e.text }

// New returns an error that says that no further attempt makes sense for an event.
func New(reason Reason, text string) error { return NewMany(reason, 1, text) }

// NewMany is New for a number of events, which a driver reports at once.
func NewMany(reason Reason, count int64, text string) error { return &final{reason, text, count} }

// CountOf returns the number of events that an error stands for. It is 1 unless the error wraps one of NewMany.
func CountOf(err error) int64 {
	if e, ok := errors.AsType[*final](err); ok {
		return e.count
	}
	return 1
}

// ReasonOf returns the reason of an error that wraps one of New, and "" for any other.
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*final](err); ok {
		return e.reason
	}
	return ""
}

type reporterKey struct{}

// WithReporter returns the context with which a block subscribes at a driver. report must be safe for concurrent use.
func WithReporter(ctx context.Context, report func(cause error)) context.Context {
	return context.WithValue(ctx, reporterKey{}, report)
}

// Report is for a driver that gives up a failed event by itself, or finds that events are gone. ctx derives from that of its subscription. It does
// nothing once that has ended, because the end may have caused the failure.
func Report(ctx context.Context, cause error) {
	if report, ok := ctx.Value(reporterKey{}).(func(error)); ok && ctx.Err() == nil {
		report(cause)
	}
}
