package symptom

// This file has the messages in which a sidecar tells "dapr run" of a mistake as soon as it happens. A symptom
// waits until a failure has lasted, which is too late for a developer who tries something once.
//
// A notice is a warning in the sidecar's output whose scope is NoticeScope, and whose message is JSON. "dapr run" keeps these
// lines out of the log files.

const (
	// NoticeVariable turns notices on if it is "true" in the sidecar's environment.
	NoticeVariable = "DAPR_RUN_NOTICES"
	// NoticeScope is the scope of their lines.
	NoticeScope = "dapr.notice"
)

// NoticeKind says which fields a notice has. Readers ignore kinds that they do not know.
type NoticeKind string

// The kinds of notices.
const (
	// NoticeStarting is the first notice. Started follows when the sidecar has asked its app for actors and subscriptions.
	NoticeStarting NoticeKind = "starting"
	NoticeStarted  NoticeKind = "started"
	// NoticeFailure has a Title and the fields after it, and the Name of an app that a call has not reached.
	// Hint has the same fields, but may describe a healthy app.
	NoticeFailure NoticeKind = "failure"
	NoticeHint    NoticeKind = "hint"
	// NoticeUnreached has the same fields, for a call that has not reached the app with the Name because that is starting,
	// stopping, down or unhealthy.
	NoticeUnreached NoticeKind = "unreached"
	// NoticeLasting has a Symptom that has just appeared.
	NoticeLasting NoticeKind = "lasting"
	// NoticeOutage has the Name of something that the app uses and that cannot work, such as "actors". The log has the cause.
	NoticeOutage NoticeKind = "outage"
	// NoticePublished has the Name of a topic that has got its first event from the app.
	NoticePublished NoticeKind = "published"
	// NoticeUnusedConfiguration has as its Name the absolute path of a Configuration among the app's resources.
	NoticeUnusedConfiguration NoticeKind = "unused-configuration"
)

// Notice is one message. Its texts have no secrets that the sidecar recognizes.
type Notice struct {
	Kind    NoticeKind `json:"kind"`
	Name    string     `json:"name,omitempty"`
	Symptom *Symptom   `json:"symptom,omitempty"`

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
