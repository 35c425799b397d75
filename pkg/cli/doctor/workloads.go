package doctor

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// checkWorkloads looks for mistakes in apps that ask for a sidecar.
func checkWorkloads(ctx context.Context, s *snapshot) ([]Finding, error) {
	found := append(s.crashes(), s.wrongPorts()...)
	absent := "crash loops, wrong ports or misplaced annotations"
	if s.only == "" {
		found, absent = append(found, s.distrust(ctx)...), "crash loops, wrong ports, misplaced annotations or old root certificates"
	}
	misplaced, err := s.misplacedAnnotations(ctx)
	if found = append(found, misplaced...); len(found) == 0 && err == nil {
		found = append(found, okay("no %s in pods with a sidecar", absent))
	}
	return found, err
}

// wrongPorts compares the port in the annotations of pods whose sidecar is not ready with
// the ports that the app's containers declare.
func (s *snapshot) wrongPorts() []Finding {
	var found []Finding
	for i := range s.pods {
		pod := &s.pods[i]
		port, err := strconv.ParseInt(pod.Annotations[inject.Prefix+"app-port"], 10, 32)
		if err != nil || !inject.Enabled(pod.Annotations) || !kubernetes.PodActive(pod) || sidecarReady(pod) || s.isStarting(pod) {
			continue
		}
		if _, hasExited := s.awaitedExit(pod); hasExited {
			continue // The app listens on no port at all.
		}
		declared := declaredPorts(slices.DeleteFunc(slices.Clone(pod.Spec.Containers), isSidecar))
		if len(declared) == 0 || slices.Contains(declared, strconv.FormatInt(port, 10)) {
			continue
		}
		found = append(found, Finding{
			Level: Error,
			Found: fmt.Sprintf("the annotation dapr.io/app-port of the pod %s/%s is %d, but its containers declare the port %s", pod.Namespace, pod.Name, port, strings.Join(declared, ", ")),
			Why:   "the sidecar waits for the app on the wrong port",
			Fix:   "correct the annotation in the pod template",
		})
	}
	return found
}

func isSidecar(c corev1.Container) bool { return c.Name == inject.ContainerName }

func sidecarReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
		return s.Name == inject.ContainerName && s.Ready
	})
}

// misplacedAnnotations finds workloads that have the annotation dapr.io/enabled themselves
// instead of in their pod template.
func (s *snapshot) misplacedAnnotations(ctx context.Context) ([]Finding, error) {
	var found []Finding
	check := func(kind string, own metav1.ObjectMeta, template corev1.PodTemplateSpec) {
		if inject.Enabled(own.Annotations) && !inject.Enabled(template.Annotations) {
			found = append(found, Finding{
				Level: Error,
				Found: fmt.Sprintf("the %s %s/%s has the annotation dapr.io/enabled, but its pod template does not", kind, own.Namespace, own.Name),
				Why:   "its pods get no sidecar",
				Fix:   "move the annotations that start with dapr.io to spec.template.metadata.annotations",
			})
		}
	}
	apps := s.Client.Clientset.AppsV1()
	deployments, err := apps.Deployments(s.apps).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the Deployments: %w", err)
	}
	for i := range deployments.Items {
		check("Deployment", deployments.Items[i].ObjectMeta, deployments.Items[i].Spec.Template)
	}
	sets, err := apps.StatefulSets(s.apps).List(ctx, metav1.ListOptions{})
	if err != nil {
		return found, fmt.Errorf("list the StatefulSets: %w", err)
	}
	for i := range sets.Items {
		check("StatefulSet", sets.Items[i].ObjectMeta, sets.Items[i].Spec.Template)
	}
	return found, nil
}

// distrust finds sidecars that do not trust the certificates that are signed now. Errors are
// reported by checkCertificates.
func (s *snapshot) distrust(ctx context.Context) []Finding {
	m, err := s.Client.MTLS(ctx)
	if err != nil || !m.Enabled {
		return nil
	}
	bundle, err := s.Client.TrustBundle(ctx, s.namespace)
	if err != nil {
		return nil
	}
	trust, err := kubernetes.NewTrustCheck(m, bundle.Bundle, bundle.Bundle, s.Now())
	if err != nil {
		return nil
	}
	var found []Finding
	for i := range s.pods {
		found = append(found, s.staleAnchors(&s.pods[i], bundle.Anchors)...)
		if pod := &s.pods[i]; !trust.Trusts(pod) {
			found = append(found, Finding{
				Level: Error,
				Found: fmt.Sprintf("the sidecar of the pod %s/%s does not trust the current root certificate", pod.Namespace, pod.Name),
				Why:   "newer pods cannot call its app, and it cannot call them",
				Fix:   restart(pod),
			})
		}
	}
	return found
}
