// Package podapi has what the injector and the sidecar agree on for the preStop hook, from which a native sidecar
// learns that its pod is terminating.
package podapi

const (
	// Flag is the flag of daprd, without dashes, that makes it the hook.
	Flag = "pre-stop"
	// Variable names the unix domain socket on which the sidecar waits for the hook. It is no flag, because an older
	// sidecar would refuse that.
	Variable = "DAPR_PRE_STOP_SOCKET"
	// Socket is the injector's value of Variable. It is an abstract socket, because the container has no directory to
	// write to.
	Socket = "@dapr-pre-stop"
)
