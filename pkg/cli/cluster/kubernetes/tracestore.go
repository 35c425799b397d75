package kubernetes

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// TraceStoreLabel on the pod of a project's trace store has the name of its Service.
	TraceStoreLabel = "deploy.dapr.io/trace-store"
	// TraceStorePort names the port of that pod which returns traces. Only a port-forward reaches it.
	TraceStorePort = "read"
)

// TraceStore is where the traces of a project can be read.
type TraceStore struct {
	Pod  string
	Port int
}

// FindTraceStore returns the trace store behind a Service, or the zero value if the Service has no such pod. It fails if
// that pod does not run.
func (c *Client) FindTraceStore(ctx context.Context, namespace, service string) (store TraceStore, err error) {
	var pods *corev1.PodList
	err = c.request(ctx, "find the trace store", func(ctx context.Context) (err error) {
		pods, err = c.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: TraceStoreLabel + "=" + service})
		return err
	})
	if err != nil || len(pods.Items) == 0 {
		return store, err
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		if isHealthy, _ := podStatus(pod); !isHealthy || !PodActive(pod) {
			continue
		}
		for _, port := range pod.Spec.Containers[0].Ports {
			if port.Name == TraceStorePort {
				return TraceStore{Pod: pod.Name, Port: int(port.ContainerPort)}, nil
			}
		}
	}
	pod := &pods.Items[0]
	_, status := podStatus(pod)
	return store, fmt.Errorf(`the project's trace store is not ready, which does not affect the apps: its pod is %s; "kubectl describe pod -n %s %s" says why`,
		status, namespace, pod.Name)
}
