package statetransfer

const (
	// PodLabel marks the Job and the pod of a transfer sidecar. Its value is the app's ID. The pod lacks the annotation
	// dapr.io/enabled, so that an injector which does not know the label starts no ordinary sidecar of the app.
	PodLabel = "dapr.io/state-transfer"
	// Placeholder is the container of that pod which the injector replaces with the sidecar.
	Placeholder = "dapr-transfer"
)
