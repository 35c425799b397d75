package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestTracesThatStayInThePod(t *testing.T) {
	const (
		zipkin = `samplingRate: "1", zipkin: {endpointAddress: "http://localhost:9411/api/v2/spans"}`
		sends  = ": the Configuration shop/traced sends the traces of orders to "
	)
	beside := func(ports ...corev1.ContainerPort) func(*corev1.Pod) {
		return func(pod *corev1.Pod) {
			pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "other", Ports: ports})
		}
	}
	for name, tt := range map[string]struct {
		tracing string
		change  func(*corev1.Pod)
		want    string
	}{
		"the self-hosted default": {tracing: zipkin, want: "warning" + sends + "localhost:9411"},
		"a collector":             {tracing: `samplingRate: "0.1", otel: {endpointAddress: "[::1]:4317", protocol: grpc}`, want: "warning" + sends + "[::1]:4317"},
		"a password and no port":  {tracing: `samplingRate: "1", zipkin: {endpointAddress: "http://me:hidden@127.0.0.1/spans"}`, want: "warning" + sends + "127.0.0.1"},
		"a Service":               {tracing: `samplingRate: "1", zipkin: {endpointAddress: "http://zipkin:9411/api/v2/spans"}`},
		"tracing is off":          {tracing: `samplingRate: "0", zipkin: {endpointAddress: "http://localhost:9411/api/v2/spans"}`},
		"no pod uses it":          {tracing: zipkin, change: func(pod *corev1.Pod) { delete(pod.Annotations, "dapr.io/config") }},
		"the node's network":      {tracing: zipkin, change: func(pod *corev1.Pod) { pod.Spec.HostNetwork = true }},
		"a collector in the pod":  {tracing: zipkin, change: beside(corev1.ContainerPort{ContainerPort: 9411})},
		"an unknown container":    {tracing: zipkin, change: beside(), want: "info" + sends + "localhost:9411"},
	} {
		t.Run(name, func(t *testing.T) {
			w := sound(t)
			w.add(`{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: traced, namespace: shop}, spec: {tracing: {` + tt.tracing + `}}}`)
			w.app().Annotations["dapr.io/config"] = "traced"
			if tt.change != nil {
				tt.change(w.app())
			}
			w.addReplica()
			var want []string
			if tt.want != "" {
				want = []string{tt.want + ", which is the pod itself"}
			}
			require.Equal(t, want, w.findings("resources"))
		})
	}
}
