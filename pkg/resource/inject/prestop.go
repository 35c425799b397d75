package inject

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// addPreStop lets a native sidecar learn that its pod is terminating, for which an ordinary one gets SIGTERM. The hook
// runs a command: one over HTTP would need a port on which every pod of the cluster could drain the sidecar, and
// would pass through the proxy of a service mesh.
func (in *injection) addPreStop(c *corev1.Container) {
	if !in.native || needsWindows(&in.pod.Spec) { // Windows has no abstract sockets
		return
	}
	c.Env = append(c.Env, corev1.EnvVar{Name: podapi.PreStopVariable, Value: podapi.PreStopSocket})
	c.Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{
		Exec: &corev1.ExecAction{Command: []string{program, "--" + podapi.PreStopFlag}},
	}}
}
