// Package trial finds out whether pods could start with a new image, before the control plane is changed.
//
// The API server judges each app's whole pod in a dry run. What only a node can show, such as the pull with the
// namespace's Secrets, is tried by a Job whose only container prints the sidecar's version. No app is ever run.
package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/panics"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// atOnce is the number of pods that are tried together. A kubelet fails pulls beyond five in a second.
const atOnce = 4

// Options describe the new control plane.
type Options struct {
	// Namespace is the control plane's, and Scope the only one that it serves, or "".
	Namespace, Scope string
	// Objects are its rendered chart.
	Objects []*unstructured.Unstructured
	// Kubernetes is the version of the API server.
	Kubernetes string
	// Timeout bounds each trial.
	Timeout time.Duration
	// Warn gets what delays a trial.
	Warn func(format string, args ...any)
}

// Result has one line for each finding.
type Result struct {
	// ControlPlane is why its own pods would not start, or "". The apps are then not tried.
	ControlPlane string
	// Failed are the apps whose pods would not start, and Unproven what could not be tried.
	Failed, Unproven []string
	// Warnings need no decision.
	Warnings []string
}

// unprovenError is why a trial says nothing about the pod.
type unprovenError struct{ error }

func isUnproven(err error) bool { return errors.As(err, new(unprovenError)) }

type trial struct {
	Options
	cluster  *kubernetes.Client
	settings inject.Settings
	// fromRegistry means that nodes get the image from a registry, so that a copy on one of them proves nothing.
	fromRegistry bool
	// quotesLog means that the output of a failed container is the error.
	quotesLog bool

	mu     sync.Mutex
	result Result
	// runs has the outcome of each different pod, because many apps need the same of a node.
	runs map[string]func() error
}

// Run tries the control plane's pod, and then those of all apps, also of those that have none at the moment. It deletes
// what it has created, even when ctx ends. If the process is killed, Kubernetes does that.
func Run(ctx context.Context, cluster *kubernetes.Client, o Options) (Result, error) {
	// The server's warnings would concern pods that the user never sees.
	ctx = kubernetes.WithWarnings(ctx, func(string) {})
	t := &trial{Options: o, cluster: cluster, runs: make(map[string]func() error)}
	operator, err := podOf(o.Objects, "dapr-operator")
	if err != nil {
		return Result{}, err
	}
	injector, err := podOf(o.Objects, "dapr-sidecar-injector")
	if err != nil {
		return Result{}, err
	}
	if operator != nil {
		t.tryControlPlane(ctx, operator)
	}
	if injector != nil && t.result.ControlPlane == "" {
		if err := t.readSettings(injector); err != nil {
			return Result{}, err
		}
		t.tryApps(ctx)
	}
	for _, lines := range [][]string{t.result.Failed, t.result.Unproven, t.result.Warnings} {
		slices.Sort(lines)
	}
	return t.result, ctx.Err()
}

// podOf returns the pod of a Deployment, or nil.
func podOf(objects []*unstructured.Unstructured, name string) (*corev1.Pod, error) {
	for _, o := range objects {
		if o.GetKind() != "Deployment" || o.GetName() != name {
			continue
		}
		var d appsv1.Deployment
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &d); err != nil {
			return nil, fmt.Errorf("read the chart's Deployment %s: %w", name, err)
		}
		return &corev1.Pod{ObjectMeta: d.Spec.Template.ObjectMeta, Spec: d.Spec.Template.Spec}, nil
	}
	return nil, nil
}

func (t *trial) readSettings(injector *corev1.Pod) (err error) {
	env := map[string]string{"NAMESPACE": t.Namespace}
	for _, v := range injector.Spec.Containers[0].Env {
		if v.ValueFrom == nil {
			env[v.Name] = v.Value
		}
	}
	if t.settings, err = inject.SettingsFromEnv(func(name string) string { return env[name] }); err != nil {
		return fmt.Errorf("the new injector would not start: %w", err)
	}
	if server, err := version.ParseGeneric(t.Kubernetes); err == nil {
		t.settings.ClusterLacksNativeSidecars = server.LessThan(version.MajorMinor(1, 29))
	}
	return nil
}

func (t *trial) add(to *[]string, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*to = append(*to, printable.Sprintf(format, args...))
}

// tryControlPlane also finds out where nodes get the image from.
func (t *trial) tryControlPlane(ctx context.Context, operator *corev1.Pod) {
	c := operator.Spec.Containers[0]
	c.Args = []string{"--help"}
	operator.Namespace = t.Namespace
	operator.Spec.Containers, operator.Spec.InitContainers, operator.Spec.Volumes = nil, nil, nil // the chart has yet to create what they need
	// The default registry needs no password, and has no builds from source.
	t.fromRegistry = c.ImagePullPolicy != corev1.PullNever && !strings.HasPrefix(c.Image, image.DefaultRegistry+"/")
	err := t.permitted(ctx, t.Namespace)
	if err == nil {
		err = t.start(ctx, operator, c)
	}
	var pull pullError
	if errors.As(err, &pull) && t.fromRegistry && c.ImagePullPolicy != corev1.PullAlways {
		t.fromRegistry = false
		if t.start(ctx, operator, c) == nil {
			// The image may have been imported on purpose. But a password is more likely to be missing by mistake.
			to := &t.result.Warnings
			if pull.denied {
				to = &t.result.Unproven
			}
			t.add(to, "pods start only on nodes that have the image already: %v", err)
			return
		}
	}
	switch {
	case isUnproven(err):
		t.fromRegistry = false // it is unknown
		t.add(&t.result.Unproven, "the control plane's pods could not be tried: %v", err)
	case err != nil:
		t.result.ControlPlane = printable.Sprintf("the control plane's pods would not start: %v", err)
	}
}

// permitted keeps a missing right apart from the refusal of a pod, which has the same status.
func (t *trial) permitted(ctx context.Context, namespace string) error {
	err := t.cluster.RequirePermissions(ctx, []kubernetes.Permission{
		{Verb: "create", Resource: "pods", Namespace: namespace},
		{Verb: "create", Group: "batch", Resource: "jobs", Namespace: namespace},
		{Verb: "delete", Group: "batch", Resource: "jobs", Namespace: namespace},
	})
	if errors.As(err, new(*kubernetes.MissingPermissionsError)) {
		err = errors.New("that needs permission to create pods, and to create and delete Jobs")
	}
	if err != nil {
		return unprovenError{err}
	}
	return nil
}

func (t *trial) tryApps(ctx context.Context) {
	listing, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	workloads, err := Workloads(listing, t.cluster, t.Scope)
	if err != nil {
		t.add(&t.result.Unproven, "the apps could not be tried: %v", err)
		return
	}
	byNamespace := make(map[string][]Workload)
	for _, w := range workloads {
		excluded := t.Scope == "" && (w.Pod.Namespace == t.Namespace || w.Pod.Namespace == metav1.NamespaceSystem)
		ownImage := w.Pod.Annotations[inject.Prefix+"sidecar-image"] != ""
		if !excluded && !ownImage && !inject.HasSidecar(w.Pod) {
			byNamespace[w.Pod.Namespace] = append(byNamespace[w.Pod.Namespace], w)
		}
	}
	var group panics.Group
	group.SetLimit(atOnce)
	for name, workloads := range byNamespace {
		n, err := t.readNamespace(ctx, name)
		if err != nil {
			t.add(&t.result.Unproven, "the apps in the namespace %s could not be tried: %v", name, err)
			continue
		}
		size := 1
		if len(n.quotas) > 0 { // trials must not take each other's room
			size = len(workloads)
		}
		for some := range slices.Chunk(workloads, size) {
			group.Go(func() error {
				t.tryWorkloads(ctx, n, some)
				return nil
			})
		}
	}
	_ = group.Wait() // none fails
}

// namespace has what decides about new pods in one.
type namespace struct {
	settings inject.Settings
	quotas   []corev1.ResourceQuota
	pods     []corev1.Pod
	accounts []corev1.ServiceAccount
}

func (t *trial) readNamespace(ctx context.Context, name string) (*namespace, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	if err := t.permitted(ctx, name); err != nil {
		return nil, err
	}
	api, all := t.cluster.Clientset.CoreV1(), metav1.ListOptions{}
	quotas, err := api.ResourceQuotas(name).List(ctx, all)
	if err != nil {
		return nil, err
	}
	pods, err := api.Pods(name).List(ctx, all)
	if err != nil {
		return nil, err
	}
	accounts, err := api.ServiceAccounts(name).List(ctx, all)
	if err != nil {
		return nil, err
	}
	limits, err := api.LimitRanges(name).List(ctx, all)
	if err != nil {
		return nil, err
	}
	n := &namespace{settings: t.settings, quotas: quotas.Items, pods: pods.Items, accounts: accounts.Items}
	if len(limits.Items) > 0 { // as in the injector
		n.settings.CPURequest, n.settings.MemoryRequest = resource.Quantity{}, resource.Quantity{}
	}
	return n, nil
}

func (t *trial) tryWorkloads(ctx context.Context, n *namespace, workloads []Workload) {
	growth := make(corev1.ResourceList)
	for _, w := range workloads {
		running := w.podsAmong(n.pods)
		if len(running) > 0 && !slices.ContainsFunc(running, inject.HasSidecar) {
			continue // the webhook's selectors leave it out
		}
		sidecar, err := t.tryWorkload(ctx, n, w)
		switch {
		case err == nil:
			addGrowth(growth, running, sidecar)
		case isUnproven(err):
			t.add(&t.result.Unproven, "%s could not be tried with the new sidecar: %v", w, err)
		case w.needsPods && !slices.ContainsFunc(running, hasStarted):
			t.add(&t.result.Warnings, "%s does not run now, and would not start with the new sidecar: %v", w, err)
		default:
			t.add(&t.result.Failed, "%s would not start with the new sidecar: %v", w, err)
		}
	}
	for _, lack := range exceeded(n.quotas, growth) {
		t.add(&t.result.Failed, "%s", lack)
	}
}

func hasStarted(pod *corev1.Pod) bool { return pod.Status.Phase == corev1.PodRunning }

// tryWorkload returns the sidecar as the cluster would admit it, or nil if the pod gets none.
func (t *trial) tryWorkload(ctx context.Context, n *namespace, w Workload) (*corev1.Container, error) {
	pod := w.Pod.DeepCopy()
	pod.Spec.ImagePullSecrets = w.PullSecrets(n.accounts)
	injected, err := inject.Pod(pod, n.settings)
	if err != nil || !injected.Inject {
		return nil, err
	}
	admitted, err := t.admit(ctx, injected.Pod)
	if err != nil {
		return nil, err
	}
	c := *sidecarOf(injected.Pod)
	c.Command, c.Args = []string{"/daprd"}, []string{"--version"}
	return sidecarOf(admitted), t.startWithoutSyncedSecrets(ctx, w, injected.Pod, c)
}

// startWithoutSyncedSecrets is like start, but does not need the Secrets that the app's own CSI volumes create. The
// trial does not mount these volumes, because that would fetch the app's secrets from their store.
func (t *trial) startWithoutSyncedSecrets(ctx context.Context, w Workload, whole *corev1.Pod, c corev1.Container) error {
	reading, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	isSynced, err := SyncedSecrets(reading, t.cluster, whole)
	if err != nil {
		t.add(&t.result.Warnings, "the Secrets of %s were not checked: %v", w, err)
	}
	makeOptional(&whole.Spec, isSynced)
	err = t.start(ctx, whole, c)
	if pull, ok := errors.AsType[pullError](err); ok && pull.denied {
		for _, secret := range whole.Spec.ImagePullSecrets {
			if isSynced(secret.Name) {
				return unprovenError{fmt.Errorf("its pull Secret %s may exist only while the app runs: %w", secret.Name, err)}
			}
		}
	}
	return err
}

// sidecarOf returns the sidecar's container, or nil.
func sidecarOf(pod *corev1.Pod) *corev1.Container {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if c.Name == inject.ContainerName {
			return &c
		}
	}
	return nil
}
