package events

import (
	"context"
	"errors"
	"fmt"
)

// This file has the interfaces through which events and jobs reach actors and workflows, without importing them.

// The errors of a target wrap one of these, and their text has the cause. Any other error is a failed attempt, which the
// caller's retry policy applies to.
var (
	// ErrUnavailable means that the target cannot be reached at the moment, for example without placement, the store, the
	// scheduler or a worker. The call may have taken effect. Retry it after a backoff delay, without using up retries.
	ErrUnavailable = errors.New("the target is unavailable")
	// ErrNoInstance means that the workflow instance does not exist yet, or was purged.
	ErrNoInstance = errors.New("the workflow instance does not exist")
	// ErrRefused means that a retry would fail in the same way.
	ErrRefused = errors.New("the target refuses it")
	// ErrEnded means that the event is not a duplicate, and has no effect because its instance has ended.
	ErrEnded = Drop(WorkflowEnded, "the workflow instance has ended")
	// ErrRunning means that another event or a call has started the instance, which has not ended.
	ErrRunning = Drop(WorkflowRunning, "the workflow instance was started before")
	// ErrBlocked is an ErrUnavailable that may concern only this actor or instance, so that others are worth trying.
	ErrBlocked = fmt.Errorf("%w", ErrUnavailable)
	// ErrBacklog is an ErrBlocked of an instance that has to work through the events that it has.
	ErrBacklog = fmt.Errorf("%w", ErrBlocked)
	// ErrInstance is a failed attempt whose cause is the state of one instance, such as a stall or a bad signature.
	ErrInstance = errors.New("the workflow instance cannot take it")
	// ErrOverlap means that an earlier instance of the series has not ended, so that none was started.
	ErrOverlap = errors.New("the previous instance has not ended")
)

// Workflows reaches the workflow instances of this app. It is safe for concurrent use. A method returns nil once its
// effect is stored, also if an earlier call has stored it. It blocks for a limited time, or until ctx ends. A new instance
// continues the trace that tracing.NewContext has put into ctx.
type Workflows interface {
	// Start creates an instance, unless one of the same workflow has its id, even one that has ended. It refuses the id
	// of an instance of another workflow. With a Key, it returns ErrEnded or ErrRunning unless that key has started the instance.
	Start(ctx context.Context, s Start) error
	// Raise raises an event, unless the instance has had one with its key. Otherwise it returns ErrEnded if the
	// instance has ended, unless the event may start it.
	Raise(ctx context.Context, e Event) error
	// Check returns an error for the app if the sidecar is not configured to start workflows. It does not block.
	Check() error
}

// Start is a request to start a workflow instance.
type Start struct {
	// Workflow is the name of the workflow, and InstanceID the id of the instance.
	Workflow, InstanceID string
	// Key is the same for each delivery of an event, and differs between events. It is empty if the instance's id itself
	// identifies a duplicate.
	Key string
	// Series names the instances that must not overlap with this one, or is empty. It is valid as an instance's id.
	Series string
	// Sender tells the senders in a series apart, unless it is 0. A sender requests an instance only when it is done with
	// its previous one.
	Sender uint64
	// Input is JSON, or empty for none.
	Input []byte
}

// Event is an event for a workflow instance.
type Event struct {
	InstanceID, Name string
	// Key is the same for each delivery of an event, and differs between events. It may have any length.
	Key string
	// Input is JSON, or empty for none.
	Input []byte
	// OrStart is the workflow to start with StartInput if the instance is missing or has ended, or is empty.
	OrStart    string
	StartInput []byte
}
