package doctor

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// appWorkloads returns the workloads that request a sidecar, also those without pods. An app that has pods but no such
// workload, as that of a Job, is represented by one of its pods. So are all apps if the user may not list workloads.
func (s *snapshot) appWorkloads() ([]trial.Workload, error) {
	if s.noWorkloads != nil && !forbidden(s.noWorkloads) {
		return nil, s.noWorkloads
	}
	all := slices.Clone(s.workloads)
	known := make(map[string]bool)
	for _, w := range all {
		known[appName(w.Pod)] = true
	}
	for i := range s.pods {
		if pod := &s.pods[i]; inject.Enabled(pod.Annotations) && kubernetes.PodActive(pod) && !known[appName(pod)] {
			known[appName(pod)] = true
			all = append(all, trial.Workload{Kind: "Pod", Name: pod.Name, Pod: pod})
		}
	}
	return all, nil
}

// appName returns the namespace and the ID of a pod's app.
func appName(pod *corev1.Pod) string { return pod.Namespace + "/" + inject.AppID(pod.Annotations) }
