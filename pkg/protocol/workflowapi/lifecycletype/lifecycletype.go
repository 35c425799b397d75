// Package lifecycletype has the types of the lifecycle events of workflows, for the sidecar and for the checks of a Configuration.
package lifecycletype

// The types, as the Configuration names them.
const (
	Started    = "started"
	Completed  = "completed"
	Failed     = "failed"
	Stalled    = "stalled"
	Terminated = "terminated"
)

// Prefix comes before the name in the type of a CloudEvent.
const Prefix = "com.dapr.workflow."

// All returns the types.
func All() []string { return []string{Started, Completed, Failed, Stalled, Terminated} }
