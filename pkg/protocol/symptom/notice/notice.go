// Package notice has the messages in which a sidecar tells "dapr run" of a mistake as soon as it happens. A symptom
// waits until a failure has lasted, which is too late for a developer who tries something once.
//
// A notice is a warning in the sidecar's output whose scope is Scope, and whose message is JSON. "dapr run" keeps these
// lines out of the log files.
package notice

import "github.com/hyperdapr/dapr/pkg/protocol/symptom"

const (
	// Variable turns notices on if it is "true" in the sidecar's environment.
	Variable = "DAPR_RUN_NOTICES"
	// Scope is the scope of their lines.
	Scope = "dapr.notice"
)

// Kind says which fields a notice has. Readers ignore kinds that they do not know.
type Kind string

// The kinds of notices.
const (
	// Starting is the first notice. Started follows when the sidecar has asked its app for actors and subscriptions.
	Starting Kind = "starting"
	Started  Kind = "started"
	// Failure has a Title and the fields after it, and the Name of an app that a call has not reached.
	// Hint has the same fields, but may describe a healthy app.
	Failure Kind = "failure"
	Hint    Kind = "hint"
	// Unreached has the same fields, for a call that has not reached the app with the Name because that is starting,
	// stopping, down or unhealthy.
	Unreached Kind = "unreached"
	// Lasting has a Symptom that has just appeared.
	Lasting Kind = "lasting"
	// Outage has the Name of something that the app uses and that cannot work, such as "actors". The log has the cause.
	Outage Kind = "outage"
	// Published has the Name of a topic that has got its first event from the app.
	Published Kind = "published"
	// UnusedConfiguration has as its Name the absolute path of a Configuration among the app's resources.
	UnusedConfiguration Kind = "unused-configuration"
)

// Notice is one message. Its texts have no secrets that the sidecar recognizes.
type Notice struct {
	Kind    Kind             `json:"kind"`
	Name    string           `json:"name,omitempty"`
	Symptom *symptom.Symptom `json:"symptom,omitempty"`

	// Title says what has failed. It is the same for all repeats, so it has no IDs.
	Title string `json:"title,omitempty"`
	// ErrorType and Cause describe the error, and At is the line of the app's code that has raised it.
	ErrorType string `json:"errorType,omitempty"`
	Cause     string `json:"cause,omitempty"`
	At        string `json:"at,omitempty"`
	Remedy    string `json:"remedy,omitempty"`
	// Instance is the ID of a workflow instance, or "".
	Instance string `json:"instance,omitempty"`
	// IsAttempt says that the failure is that of one attempt. A workflow that fails with it gets its own notice.
	IsAttempt bool `json:"isAttempt,omitempty"`
	// Variant tells apart failures with one Title that are no repeats of each other. The default is the Cause without its numbers.
	Variant string `json:"variant,omitempty"`
	// Explains is a text by which the errors that follow from this one can be recognized. The default is the Cause.
	Explains string `json:"explains,omitempty"`
}
