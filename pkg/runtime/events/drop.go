package events

import (
	"context"
	"errors"
)

// This file has the reasons for which a sidecar gives up an event that nothing has handled.

// DropReason is the label "reason" of the counter of dropped events. It is also in the log and in the span.
type DropReason string

// The reasons. docs/reference/publish-subscribe.md explains them to users.
const (
	NoRoute          DropReason = "no_route"
	AppDropped       DropReason = "app_dropped"
	RouteNotFound    DropReason = "route_not_found"
	Expired          DropReason = "expired"
	RetriesExhausted DropReason = "retries_exhausted"
	WorkflowEnded    DropReason = "workflow_ended"
	WorkflowRunning  DropReason = "workflow_running"
	ProtectedTopic   DropReason = "protected_topic"
	Foreign          DropReason = "foreign"
	// DeadLetterRefused is for an event that the broker will never accept in the dead-letter topic.
	DeadLetterRefused DropReason = "dead_letter_refused"
	// Removed is for events that the broker has removed before the app got them.
	Removed DropReason = "removed"
)

type final struct {
	reason DropReason
	text   string
	count  int64
}

func (e *final) Error() string { return e.text }

// Drop returns an error that says that no further attempt makes sense for an event.
func Drop(reason DropReason, text string) error { return DropMany(reason, 1, text) }

// DropMany is Drop for a number of events, which a driver reports at once.
func DropMany(reason DropReason, count int64, text string) error { return &final{reason, text, count} }

// DropCountOf returns the number of events that an error stands for. It is 1 unless the error wraps one of DropMany.
func DropCountOf(err error) int64 {
	if e, ok := errors.AsType[*final](err); ok {
		return e.count
	}
	return 1
}

// DropReasonOf returns the reason of an error that wraps one of Drop, and "" for any other.
func DropReasonOf(err error) DropReason {
	if e, ok := errors.AsType[*final](err); ok {
		return e.reason
	}
	return ""
}

type reporterKey struct{}

// WithDropReporter returns the context with which a block subscribes at a driver. report must be safe for concurrent use.
func WithDropReporter(ctx context.Context, report func(cause error)) context.Context {
	return context.WithValue(ctx, reporterKey{}, report)
}

// ReportDrop is for a driver that gives up a failed event by itself, or finds that events are gone. ctx derives from that of its subscription. It does
// nothing once that has ended, because the end may have caused the failure.
func ReportDrop(ctx context.Context, cause error) {
	if report, ok := ctx.Value(reporterKey{}).(func(error)); ok && ctx.Err() == nil {
		report(cause)
	}
}
