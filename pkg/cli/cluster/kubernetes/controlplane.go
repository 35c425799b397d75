package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
	build "github.com/hyperdapr/dapr/pkg/system/version"
)

// Service is one service of the control plane in one namespace.
type Service struct {
	Name, Namespace string
	// Healthy reports whether all containers of all pods are ready.
	Healthy bool
	// Status is "Running", or the state of an unhealthy pod.
	Status string
	// Replicas is the number of pods.
	Replicas int
	// Version is the tag of the image.
	Version string
	// Created is the creation time of the oldest pod.
	Created time.Time
	// Problems explain why pods are not ready.
	Problems []Problem
}

// ControlPlane lists the services of the control plane in all namespaces, sorted by
// namespace and name. A service that should run and has no pods is listed with 0 replicas.
func (c *Client) ControlPlane(ctx context.Context) ([]Service, error) {
	var pods *corev1.PodList
	err := c.request(ctx, "list pods of all namespaces", func(ctx context.Context) (err error) {
		pods, err = c.Clientset.CoreV1().Pods("").List(ctx, installation.ServicePods())
		return err
	})
	if err != nil {
		return nil, err
	}
	var all []Service
	for i := range pods.Items {
		pod := &pods.Items[i]
		if !PodActive(pod) {
			continue // its replacement counts
		}
		at := slices.IndexFunc(all, func(s Service) bool { return s.Name == pod.Labels["app"] && s.Namespace == pod.Namespace })
		if at < 0 {
			at = len(all)
			all = append(all, Service{
				Name: pod.Labels["app"], Namespace: pod.Namespace, Healthy: true, Version: ServiceVersion(pod), Created: pod.CreationTimestamp.Time,
			})
		}
		all[at].add(pod)
	}
	all = append(all, c.withoutPods(ctx, all)...)
	slices.SortFunc(all, func(a, b Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return all, nil
}

// FindControlPlane returns the namespace of the control plane that serves the apps of a namespace. apps is "" for a
// command about the whole control plane. If several could be meant, the error tells the user to choose with flag.
func (c *Client) FindControlPlane(ctx context.Context, apps, flag string) (string, error) {
	var found []string
	err := c.request(ctx, "find the control plane", func(ctx context.Context) (err error) {
		found, err = installation.Serving(ctx, c.Clientset, apps, c.Namespace())
		return err
	})
	switch {
	case err != nil:
		return "", err
	case len(found) == 0:
		return "", fmt.Errorf(`no control plane runs in %s; see "dapr doctor -k", or install one with "dapr init -k"`, c)
	case len(found) > 1:
		return "", installation.Ambiguous(found, flag)
	}
	return found[0], nil
}

// withoutPods returns the services that should run but are not among the running ones:
// somebody has scaled them to 0 or deleted them. It returns nothing if the
// Deployments cannot be listed.
func (c *Client) withoutPods(ctx context.Context, running []Service) []Service {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	deployments, err := c.Clientset.AppsV1().Deployments("").List(ctx, metav1.ListOptions{LabelSelector: installation.ControlPlaneSelector})
	if err != nil {
		return nil
	}
	workloads := make(map[string][]Workload) // by namespace
	for i := range deployments.Items {
		d := &deployments.Items[i]
		workloads[d.Namespace] = append(workloads[d.Namespace], fromDeployment(d))
	}
	var missing []Service
	for namespace, found := range workloads {
		for _, name := range []string{"dapr-operator", "dapr-sentry", "dapr-sidecar-injector"} {
			if slices.ContainsFunc(running, func(s Service) bool { return s.Name == name && s.Namespace == namespace }) {
				continue
			}
			s := Service{Name: name, Namespace: namespace, Status: "No pods"}
			at := slices.IndexFunc(found, func(w Workload) bool { return w.Name == name })
			switch {
			case at >= 0 && found[at].Wanted == 0:
				s.Status = "Scaled to 0"
			case at < 0 && name == "dapr-sidecar-injector" && !c.hasWebhook(ctx):
				continue // the values switch it off
			case at < 0:
				s.Status = "Missing"
			}
			missing = append(missing, s)
		}
		if !slices.ContainsFunc(running, func(s Service) bool { return s.Name == Scheduler && s.Namespace == namespace }) {
			if status := c.schedulerWithoutPods(ctx, namespace); status != "" {
				missing = append(missing, Service{Name: Scheduler, Namespace: namespace, Status: status})
			}
		}
	}
	return missing
}

// schedulerWithoutPods returns the status of a scheduler that has no pods, or "" if it is
// not installed.
func (c *Client) schedulerWithoutPods(ctx context.Context, namespace string) string {
	if _, err := c.Clientset.CoreV1().Services(namespace).Get(ctx, Scheduler, metav1.GetOptions{}); err != nil {
		return ""
	}
	w, err := c.workload(ctx, namespace, "StatefulSet", Scheduler)
	switch {
	case apierrors.IsNotFound(err):
		return "Missing"
	case err == nil && w.Wanted == 0:
		return "Scaled to 0"
	}
	return "No pods"
}

func (c *Client) hasWebhook(ctx context.Context) bool {
	_, err := c.Clientset.AdmissionregistrationV1().MutatingWebhookConfigurations().Get(ctx, "dapr-sidecar-injector", metav1.GetOptions{})
	return err == nil
}

func (s *Service) add(pod *corev1.Pod) {
	s.Replicas++
	if pod.CreationTimestamp.Time.Before(s.Created) {
		s.Created = pod.CreationTimestamp.Time
	}
	healthy, status := podStatus(pod)
	if s.Status == "" || !healthy {
		s.Status = status
	}
	s.Healthy = s.Healthy && healthy
	if t, ok := podProblem(pod); ok {
		s.Problems = append(s.Problems, t)
	}
}

// podStatus returns the state of the pod's worst container.
func podStatus(pod *corev1.Pod) (healthy bool, status string) {
	if len(pod.Status.ContainerStatuses) == 0 {
		return false, string(pod.Status.Phase)
	}
	healthy, status = true, "Running"
	for _, s := range pod.Status.ContainerStatuses {
		healthy = healthy && s.Ready
		switch {
		case s.State.Waiting != nil:
			return false, "Waiting (" + s.State.Waiting.Reason + ")"
		case s.State.Terminated != nil:
			status = "Terminated"
		}
	}
	return healthy, status
}

// SidecarVersion returns the tag of the sidecar's image, and whether the pod has a
// sidecar.
func SidecarVersion(pod *corev1.Pod) (version string, has bool) {
	if container := sidecar(pod); container != nil {
		return tagOf(container.Image), true
	}
	return "", false
}

// ServiceVersion returns the image tag of a pod of the control plane, or "" if its image has none.
func ServiceVersion(pod *corev1.Pod) string {
	if len(pod.Spec.Containers) == 0 {
		return ""
	}
	return tagOf(pod.Spec.Containers[0].Image)
}

// tagOf returns the tag of an image reference, or "" when it has none. The tag of a build from
// source becomes its version.
func tagOf(image string) string { return imagetag.Version(imagetag.InReference(image)) }

// Versions returns the distinct versions of the services, sorted. An unfinished upgrade
// leaves more than one. Images referenced by digest have no version.
func Versions(services []Service) []string {
	var all []string
	for _, s := range services {
		if s.Version != "" {
			all = append(all, s.Version)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// SkewWarning returns a warning when the control plane's version and own, the version
// of this program, are not compatible; otherwise it returns "".
func SkewWarning(services []Service, own string) string {
	for _, theirs := range Versions(services) {
		if build.Compatible(own, theirs) {
			continue
		}
		text := fmt.Sprintf("The control plane has version %s, this program %s", theirs, own)
		switch {
		case build.Newer(theirs, own):
			return fmt.Sprintf("%s: they may differ by one minor version at most. Use dapr %s", text, theirs)
		case build.Newer(own, theirs):
			return fmt.Sprintf("%s: they may differ by one minor version at most. Run \"dapr upgrade -k\", or use dapr %s", text, theirs)
		default:
			return fmt.Sprintf("%s. One of them is not a release, so compatibility is unknown. Use dapr %s, or run \"dapr upgrade -k\"", text, theirs)
		}
	}
	return ""
}
