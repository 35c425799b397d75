package podapi

// This file has what the injector and the sidecar agree on for the preStop hook, from which a native sidecar
// learns that its pod is terminating.

const (
	// PreStopFlag is the flag of daprd, without dashes, that makes it the hook.
	PreStopFlag = "pre-stop"
	// PreStopVariable names the unix domain socket on which the sidecar waits for the hook. It is no flag, because an older
	// sidecar would refuse that.
	PreStopVariable = "DAPR_PRE_STOP_SOCKET"
	// PreStopSocket is the injector's value of PreStopVariable. It is an abstract socket, because the container has no directory to
	// write to.
	PreStopSocket = "@dapr-pre-stop"
)
