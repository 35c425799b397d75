package joinapi

// The names on which the command line and the control plane agree.
const (
	// ConfigMap is the name of the ConfigMap with which a namespace opts in. Its data do not matter.
	ConfigMap = "dapr-join"
	// HolderLabel marks the Job, the pod and the Service of a holder. Its value is the app id.
	HolderLabel = "dapr.io/join-holder"
	// Placeholder is the container of a holder's pod that the injector replaces with the sidecar.
	Placeholder = "placeholder"
)
