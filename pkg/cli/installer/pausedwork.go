package installer

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// This file predicts which work of the apps pauses while pods of the control plane are replaced, and for how long.

// reconnectTime is the part of an outage that no pod's start shows. A cluster's DNS usually caches the old pod's address
// for 30 seconds, and a new leader waits 5 seconds for the leases of the old one.
const reconnectTime = 35 * time.Second

// UpgradePauses is a change from one revision of the chart to another.
type UpgradePauses struct {
	// Old has the objects that may be in the cluster. After an unfinished upgrade, an object is there once for each revision.
	Old []*unstructured.Unstructured
	// New has the objects of the next revision.
	New []*unstructured.Unstructured
	// Recreated names the StatefulSets whose pods are replaced even if their template stays the same.
	Recreated []string
	// Pods are the control plane's pods. Without any, the replicas in Old count as ready.
	Pods []corev1.Pod
}

// A service is a workload of the control plane.
type service struct {
	kind, workload string
	// name is the one in sentences.
	name string
	// outage says what happens while no replica serves.
	outage string
	// failover says what happens while a leader is replaced. It is empty for a service whose replicas all serve.
	failover string
	// detail follows the sentence about an outage. It may be empty.
	detail string
}

func (u UpgradePauses) services() []service {
	const actors, jobs = "Actors, reminders and workflows", "Jobs, reminders, delayed events and workflows"
	// The plan cannot tell which placement and sidecars know capability.PlannedShutdown.
	const turns = ". Running actor turns can finish, unless an older placement or sidecar aborts them. New actor calls wait, and by default fail after 30s"
	uninjected := "New pods start without a sidecar"
	if u.webhookRejects() {
		uninjected = "New pods are rejected"
	}
	return []service{
		{"StatefulSet", "dapr-placement-server", "placement", actors + " pause", actors + " can pause", turns},
		{"StatefulSet", "dapr-scheduler-server", "the scheduler", jobs + " pause", jobs + " can pause", ""},
		{"Deployment", "dapr-operator", "the operator", "New sidecars and changes of resources wait", "", ""},
		{"Deployment", "dapr-sentry", "sentry", "New sidecars and renewals of certificates wait", "", ""},
		{"Deployment", "dapr-sidecar-injector", "the injector", uninjected, "", ""},
	}
}

// Sentences returns one sentence for each service whose restart or removal the apps notice.
func (u UpgradePauses) Sentences() (all []string) {
	for _, s := range u.services() {
		if sentence := u.sentence(s); sentence != "" {
			all = append(all, sentence)
		}
	}
	return all
}

func (u UpgradePauses) sentence(s service) string {
	old, next := find(u.Old, s.kind, s.workload), find(u.New, s.kind, s.workload)
	pods := slices.DeleteFunc(slices.Clone(u.Pods), func(p corev1.Pod) bool { return p.Labels["app"] != s.workload })
	running, ready := u.count(old, pods)
	switch {
	case running == 0:
		return ""
	case len(next) == 0 || replicas(next[0]) == 0:
		if s.failover == "" {
			return "" // without the injector, its webhook is gone too, and users add sidecars themselves
		}
		return fmt.Sprintf("%s for as long as %s is turned off", s.outage, s.name)
	case !u.restarts(old, next[0]):
		return ""
	}

	var cause string
	switch fewest := min(running, replicas(next[0])); {
	case s.failover == "" && maxUnavailable(next[0]) < replicas(next[0]):
		return "" // a pod serves at all times
	case s.failover == "":
		cause = "the only replica of " + s.name + " must end before the new one starts"
	case fewest == 1:
		cause = s.name + " restarts without a second replica"
	case ready-1 < needed(old[0], running):
		cause = fmt.Sprintf("%s restarts while only %d of its %d replicas are ready", s.name, ready, running)
	default:
		return fmt.Sprintf("%s for a few seconds each time that the leader of %s is replaced", s.failover, s.name)
	}
	return fmt.Sprintf("%s for up to about %s, because %s%s", s.outage, AboutDuration(FastestStart(pods)+reconnectTime), cause, s.detail)
}

// needed returns how many of a StatefulSet's replicas must run for it to have a leader.
func needed(workload *unstructured.Unstructured, running int) int {
	var set appsv1.StatefulSet
	if runtime.DefaultUnstructuredConverter.FromUnstructured(workload.Object, &set) == nil {
		if store, _ := ConfiguredJobStore(&set); store == schedulerapi.StorePostgreSQL {
			return 1
		}
	}
	return running/2 + 1
}

// count returns how many replicas a workload has before the upgrade, and how many of them are ready.
func (u UpgradePauses) count(old []*unstructured.Unstructured, pods []corev1.Pod) (running, ready int) {
	if len(old) == 0 {
		return 0, 0
	}
	if len(u.Pods) == 0 {
		return replicas(old[0]), replicas(old[0])
	}
	for i := range pods {
		if StartTime(&pods[i]) > 0 {
			ready++
		}
	}
	return len(pods), ready
}

// restarts reports whether Kubernetes or the upgrade replaces the pods of a workload.
func (u UpgradePauses) restarts(old []*unstructured.Unstructured, next *unstructured.Unstructured) bool {
	template := func(workload *unstructured.Unstructured) any {
		t, _, _ := unstructured.NestedFieldNoCopy(workload.Object, "spec", "template")
		return t
	}
	differs := func(was *unstructured.Unstructured) bool {
		return !equality.Semantic.DeepEqual(template(was), template(next))
	}
	return slices.Contains(u.Recreated, next.GetName()) || slices.ContainsFunc(old, differs)
}

// webhookRejects reports whether the API server rejects pods while no injector responds.
func (u UpgradePauses) webhookRejects() bool {
	for _, configuration := range find(u.New, "MutatingWebhookConfiguration", "dapr-sidecar-injector") {
		webhooks, _, _ := unstructured.NestedSlice(configuration.Object, "webhooks")
		for _, item := range webhooks {
			if webhook, _ := item.(map[string]any); webhook["failurePolicy"] == "Fail" {
				return true
			}
		}
	}
	return false
}

func find(objects []*unstructured.Unstructured, kind, name string) []*unstructured.Unstructured {
	return slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool { return o.GetKind() != kind || o.GetName() != name })
}

func replicas(workload *unstructured.Unstructured) int {
	n, _, _ := unstructured.NestedNumberAsFloat64(workload.Object, "spec", "replicas")
	return int(n)
}

// maxUnavailable returns how many pods of a Deployment may end before a new one is ready. Kubernetes' default, a
// quarter, never covers all pods, so it counts as 0.
func maxUnavailable(deployment *unstructured.Unstructured) int {
	n, _, _ := unstructured.NestedNumberAsFloat64(deployment.Object, "spec", "strategy", "rollingUpdate", "maxUnavailable")
	return int(n)
}
