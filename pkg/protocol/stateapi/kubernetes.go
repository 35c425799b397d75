package stateapi

const (
	// PodLabel marks the Job and the pod of a transfer sidecar. Its value is the app's ID. The pod has the annotation
	// dapr.io/enabled, without which the API server does not call the injector. The annotation is "false", so that an
	// injector which does not know the label starts no ordinary sidecar of the app.
	PodLabel = "dapr.io/state-transfer"
	// Placeholder is the container of that pod which the injector replaces with the sidecar.
	Placeholder = "dapr-transfer"
)
