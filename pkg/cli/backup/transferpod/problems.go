package transferpod

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// startTimeout leaves a cluster the time to add a node.
	startTimeout = 5 * time.Minute
	pollInterval = 500 * time.Millisecond
	// slowStart is when the user learns what a pod without a known problem waits for.
	slowStart = 30 * time.Second
)

var errNotInjected = errors.New(`the injector has not added the transfer sidecar to its pod. If the control plane is too old, run "dapr upgrade -k"; otherwise "dapr doctor -k" checks the injector`)

// pod returns the pod of the Job, or nil.
func (s *Site) pod(ctx context.Context) (*corev1.Pod, error) {
	pods, err := s.cluster.Clientset.CoreV1().Pods(s.Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(s.job.Spec.Selector)})
	if err != nil || len(pods.Items) == 0 {
		return nil, err
	}
	return &pods.Items[0], nil
}

// awaitPod waits until the sidecar has opened its stores. It fails at once if waiting is useless.
func (s *Site) awaitPod(ctx context.Context) (pod *corev1.Pod, err error) {
	began := time.Now()
	last := "Kubernetes has not started the pod of the Job " + s.job.Name
	warn := kubernetes.Once(func(p kubernetes.Problem) { s.Warn("The transfer sidecar has not started yet: %s", p) })
	delayed := func(p kubernetes.Problem) {
		last = withLog(p)
		warn(p)
	}
	err = wait.PollUntilContextTimeout(ctx, pollInterval, startTimeout, true, func(ctx context.Context) (bool, error) {
		current, err := s.pod(ctx)
		switch {
		case err != nil:
			return false, fmt.Errorf("list the pods: %w", err)
		case current == nil && pod == nil:
			return false, s.whyNoPod(ctx, delayed)
		}
		pod = current
		return s.isReady(ctx, pod, time.Since(began) > slowStart, delayed)
	})
	if wait.Interrupted(err) && ctx.Err() == nil {
		return nil, printable.KeepLines(fmt.Errorf("the transfer sidecar has not started within %s: %s", startTimeout, last))
	}
	return pod, err
}

// whyNoPod returns an error if the cluster will never admit the pod.
func (s *Site) whyNoPod(ctx context.Context, delayed func(kubernetes.Problem)) error {
	refusal, refused := s.cluster.Refusal(ctx, s.Namespace, s.job.Name)
	switch {
	case !refused:
		return nil
	case strings.Contains(refusal.Message, "exceeded quota"): // the pod of a killed command frees its share soon
		delayed(refusal)
		return nil
	}
	return fmt.Errorf("the cluster refuses the pod of the transfer sidecar: %s", refusal.Message)
}

// isReady reports whether the sidecar is ready, or returns why it never will be.
func (s *Site) isReady(ctx context.Context, pod *corev1.Pod, slow bool, delayed func(kubernetes.Problem)) (bool, error) {
	if err := s.whyEnded(ctx, pod); err != nil {
		return false, err
	}
	if !inject.HasSidecar(pod) {
		return false, errNotInjected
	}
	if sidecarStatus(pod).Ready {
		return true, nil
	}
	problem, stuck := s.cluster.StartProblem(ctx, pod)
	if problem.ImageMissing() || stuck && problem.PullDenied() {
		return false, fmt.Errorf("the transfer sidecar cannot start: %s", problem)
	}
	if !stuck && slow {
		problem, stuck = s.cluster.SidecarProblem(ctx, pod)
	}
	if stuck {
		delayed(problem)
	}
	return false, nil
}

// whyEnded returns nil unless the sidecar has ended. pod is nil if it is gone.
func (s *Site) whyEnded(ctx context.Context, pod *corev1.Pod) error {
	if pod == nil || pod.DeletionTimestamp != nil {
		return fmt.Errorf("the pod of the Job %s was deleted, as happens if its node is drained or this command pauses for %s; run the command again", s.job.Name, lease)
	}
	if !kubernetes.PodEnded(pod) && sidecarStatus(pod).State.Terminated == nil {
		return nil
	}
	problem, found := s.cluster.SidecarProblem(ctx, pod)
	if !found || pod.Status.Reason != "" { // an eviction, for example
		problem = kubernetes.Problem{Pod: pod.Name, Reason: string(pod.Status.Phase), Message: pod.Status.Message}
	}
	if slices.ContainsFunc(problem.Log, func(line string) bool {
		return strings.Contains(line, "unknown flag") && strings.Contains(line, stateapi.ModeFlag)
	}) {
		return fmt.Errorf(`the sidecar's image %s is too old to export or import state; run "dapr upgrade -k", or update the image if %s names one`, problem.Image, s.workload)
	}
	return printable.KeepLines(errors.New("the transfer sidecar has ended: " + withLog(problem)))
}

func sidecarStatus(pod *corev1.Pod) corev1.ContainerStatus {
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == inject.ContainerName {
			return status
		}
	}
	return corev1.ContainerStatus{}
}

func withLog(p kubernetes.Problem) string {
	return strings.Join(append([]string{p.String()}, p.Log...), "\n  | ")
}

// warnOfNetworkPolicies names the policies that allow traffic of the app by a label that the pod lacks. The sidecar
// itself would report only a timeout.
func (s *Site) warnOfNetworkPolicies(ctx context.Context, pod *corev1.Pod) {
	policies, err := s.cluster.Clientset.NetworkingV1().NetworkPolicies(s.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return // the user need not have this permission
	}
	for _, policy := range policies.Items {
		var clients []*metav1.LabelSelector
		if len(policy.Spec.Egress) > 0 {
			clients = append(clients, &policy.Spec.PodSelector)
		}
		for _, rule := range policy.Spec.Ingress {
			for _, peer := range rule.From {
				clients = append(clients, peer.PodSelector)
			}
		}
		if anySelects(clients, s.workload.Pod) && !anySelects(clients, pod) {
			s.Warn("The NetworkPolicy %s allows traffic of the app, but not of the transfer sidecar. If a store does not open, also allow the label %s=%s",
				policy.Name, stateapi.PodLabel, s.AppID)
		}
	}
}

func anySelects(selectors []*metav1.LabelSelector, pod *corev1.Pod) bool {
	return slices.ContainsFunc(selectors, func(written *metav1.LabelSelector) bool {
		selector, err := metav1.LabelSelectorAsSelector(written) // nil selects nothing
		return err == nil && selector.Matches(labels.Set(pod.Labels))
	})
}
