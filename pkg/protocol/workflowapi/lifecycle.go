package workflowapi

// This file has the types of the lifecycle events of workflows, for the sidecar and for the checks of a Configuration.

// The types, as the Configuration names them.
const (
	LifecycleStarted    = "started"
	LifecycleCompleted  = "completed"
	LifecycleFailed     = "failed"
	LifecycleStalled    = "stalled"
	LifecycleTerminated = "terminated"
)

// LifecyclePrefix comes before the name in the type of a CloudEvent.
const LifecyclePrefix = "com.dapr.workflow."

// LifecycleTypes returns the types.
func LifecycleTypes() []string {
	return []string{LifecycleStarted, LifecycleCompleted, LifecycleFailed, LifecycleStalled, LifecycleTerminated}
}
