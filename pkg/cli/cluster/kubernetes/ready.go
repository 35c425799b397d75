package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// diagnosisTimeout bounds the search for the cause after a wait has timed out.
const diagnosisTimeout = 10 * time.Second

// diagnosisInterval is how often a wait checks for pods that cannot start.
const diagnosisInterval = time.Second

// Workload is the state of a Deployment or a StatefulSet.
type Workload struct {
	Kind, Name string
	// Wanted and Ready count pods. Ready counts only pods of the newest template.
	Wanted, Ready int32
	// Done reports whether all pods use the newest template and are ready, and no older
	// pod is left.
	Done bool

	selector *metav1.LabelSelector
	// refused is why the controller cannot create pods, such as an exceeded quota.
	refused string
	// appID is the app ID in the annotations of the workload's pods, or "".
	appID string
}

func (w Workload) String() string {
	return fmt.Sprintf("%s (%d of %d ready)", w.Name, w.Ready, w.Wanted)
}

// Progress receives the progress of a wait. Both functions may be nil.
type Progress struct {
	// Begin is called when the wait for a workload starts. The function it returns is
	// called when that wait ends.
	Begin func(Workload) (done func(error))
	// Problem is called once for each problem.
	Problem func(Problem)
}

// NotReadyError lists the workloads that were not ready in time, and why.
type NotReadyError struct {
	Workloads []Workload
	Problems  []Problem
}

// Multiline implements printable.Multiline.
func (*NotReadyError) Multiline() {}

func (e *NotReadyError) Error() string {
	var b strings.Builder
	names := make([]string, 0, len(e.Workloads))
	for _, w := range e.Workloads {
		names = append(names, w.String())
	}
	fmt.Fprintf(&b, "not ready in time: %s", strings.Join(names, ", "))
	said := make(map[string]bool)
	for _, t := range e.Problems {
		what := t.description()
		if said[what] && len(t.Log) == 0 {
			what = "the same"
		}
		said[what] = true
		fmt.Fprintf(&b, "\n  %s%s", t.subject(), what)
		for _, line := range t.Log {
			fmt.Fprintf(&b, "\n    | %s", line)
		}
	}
	return b.String()
}

// WaitReady waits for the Deployments and StatefulSets with the given labels, one after
// the other. When ctx times out, the error is a *NotReadyError.
func (c *Client) WaitReady(ctx context.Context, namespace, selector string, watch Progress) error {
	var workloads []Workload
	err := wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		var err error
		workloads, err = c.Workloads(ctx, namespace, selector)
		return err == nil, permanent(err)
	})
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return c.notReadyError(context.WithoutCancel(ctx), namespace, selector)
	}
	if err != nil {
		return err
	}
	note := Once(watch.Problem)
	for i, w := range workloads {
		done := func(error) {}
		if watch.Begin != nil {
			done = watch.Begin(w)
		}
		err := c.waitFor(ctx, namespace, w, func(now Workload) error {
			// This workload may be waiting for a later one whose image cannot be pulled. For example, all services wait for
			// sentry.
			for n, other := range append([]Workload{now}, workloads[i+1:]...) {
				if other.Done {
					continue
				}
				_ = c.startProblems(ctx, namespace, other, func(_ *corev1.Pod, t Problem) error { // it never fails
					if n == 0 || t.PullFailed() {
						note(t)
					}
					return nil
				})
			}
			return nil
		})
		done(err)
		if errors.Is(err, context.DeadlineExceeded) {
			return c.notReadyError(context.WithoutCancel(ctx), namespace, selector)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// waitFor waits until the workload is done, and meanwhile calls unfinished once per diagnosisInterval. An error
// from unfinished ends the wait.
func (c *Client) waitFor(ctx context.Context, namespace string, w Workload, unfinished func(Workload) error) error {
	var diagnosed time.Time
	return wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		now, err := c.workload(ctx, namespace, w.Kind, w.Name)
		if err != nil && ctx.Err() != nil {
			return false, ctx.Err()
		}
		if err != nil {
			return false, permanent(err)
		}
		if now.Done {
			return w.Name != "dapr-sidecar-injector" || !c.hasEndingPods(ctx, namespace, now), nil
		}
		if time.Since(diagnosed) < diagnosisInterval {
			return false, nil
		}
		diagnosed = time.Now()
		return false, unfinished(now)
	})
}

// hasEndingPods reports whether a workload has a terminating pod that is within its grace period. The API server
// keeps its connection to a terminating injector, which would give new pods the old sidecar.
func (c *Client) hasEndingPods(ctx context.Context, namespace string, w Workload) bool {
	pods, err := c.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(w.selector)})
	return err == nil && slices.ContainsFunc(pods.Items, func(pod corev1.Pod) bool {
		return pod.DeletionTimestamp != nil && !PodEnded(&pod) && time.Now().Before(pod.DeletionTimestamp.Time)
	})
}

// permanent returns err if the same request would fail again, and nil if the error is transient. A restart of
// the API server must not end a wait of several minutes.
func permanent(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
		return err
	}
	return nil
}

// notReadyError collects everything that is not ready.
func (c *Client) notReadyError(ctx context.Context, namespace, selector string) error {
	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	workloads, err := c.Workloads(ctx, namespace, selector)
	if err != nil {
		return fmt.Errorf("not ready in time; the cause cannot be read: %w", err)
	}
	failure := &NotReadyError{}
	for _, w := range workloads {
		if w.Done {
			continue
		}
		failure.Workloads = append(failure.Workloads, w)
		problems, err := c.Problems(ctx, namespace, w)
		if err != nil {
			return fmt.Errorf("%w; the cause cannot be read: %w", failure, err)
		}
		failure.Problems = append(failure.Problems, problems...)
	}
	return failure
}

// Problems returns why a workload is not ready, with details from events and logs.
func (c *Client) Problems(ctx context.Context, namespace string, w Workload) ([]Problem, error) {
	problems, err := c.podProblems(ctx, namespace, w)
	for i := range problems {
		c.addDetails(ctx, namespace, &problems[i])
	}
	return problems, err
}

// SidecarProblem returns why the sidecar of a pod is not ready, with details from
// events and logs.
func (c *Client) SidecarProblem(ctx context.Context, pod *corev1.Pod) (Problem, bool) {
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i := range statuses {
			if statuses[i].Name != sidecarName {
				continue
			}
			t, found := containerProblem(pod.Name, &statuses[i])
			if found {
				c.addDetails(ctx, pod.Namespace, &t)
			}
			return t, found
		}
	}
	return Problem{}, false // the containers do not exist yet
}

// Workloads returns the Deployments and StatefulSets with the given labels, sorted by
// name.
func (c *Client) Workloads(ctx context.Context, namespace, selector string) ([]Workload, error) {
	options := metav1.ListOptions{LabelSelector: selector}
	deployments, err := c.Clientset.AppsV1().Deployments(namespace).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("list deployments: %w", err)
	}
	sets, err := c.Clientset.AppsV1().StatefulSets(namespace).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("list stateful sets: %w", err)
	}
	var all []Workload
	for i := range deployments.Items {
		all = append(all, fromDeployment(&deployments.Items[i]))
	}
	for i := range sets.Items {
		all = append(all, fromStatefulSet(&sets.Items[i]))
	}
	slices.SortFunc(all, func(a, b Workload) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

func (c *Client) workload(ctx context.Context, namespace, kind, name string) (Workload, error) {
	if kind == "StatefulSet" {
		set, err := c.Clientset.AppsV1().StatefulSets(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return Workload{}, err
		}
		return fromStatefulSet(set), nil
	}
	deployment, err := c.Clientset.AppsV1().Deployments(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return Workload{}, err
	}
	return fromDeployment(deployment), nil
}

func fromDeployment(d *appsv1.Deployment) Workload {
	w := Workload{
		Kind: "Deployment", Name: d.Name, selector: d.Spec.Selector, appID: inject.AppID(d.Spec.Template.Annotations),
		Wanted: replicas(d.Spec.Replicas),
		Ready:  newAndReady(d.Status.Replicas, d.Status.UpdatedReplicas, d.Status.AvailableReplicas),
	}
	for _, condition := range d.Status.Conditions {
		if condition.Type == appsv1.DeploymentReplicaFailure && condition.Status == corev1.ConditionTrue {
			w.refused = condition.Message
		}
	}
	w.Done = d.Status.ObservedGeneration >= d.Generation &&
		d.Status.UpdatedReplicas == w.Wanted && d.Status.Replicas == w.Wanted && d.Status.AvailableReplicas == w.Wanted
	return w
}

func fromStatefulSet(s *appsv1.StatefulSet) Workload {
	w := Workload{
		Kind: "StatefulSet", Name: s.Name, selector: s.Spec.Selector, appID: inject.AppID(s.Spec.Template.Annotations),
		Wanted: replicas(s.Spec.Replicas),
		Ready:  newAndReady(s.Status.Replicas, s.Status.UpdatedReplicas, s.Status.AvailableReplicas),
	}
	w.Done = s.Status.ObservedGeneration >= s.Generation && s.Status.Replicas == w.Wanted && s.Status.AvailableReplicas == w.Wanted &&
		// With the strategy OnDelete, old pods stay until somebody deletes them.
		(s.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType || s.Status.UpdatedReplicas == w.Wanted)
	return w
}

// newAndReady returns how many pods of the newest template are known to be ready. The status does not say which pods are
// available. With one old pod, one new pod and one available pod, that may be the old one.
func newAndReady(all, updated, available int32) int32 {
	old := max(0, all-updated)
	return max(0, min(updated, available-old))
}

// replicas returns the number of replicas, which is 1 by default.
func replicas(n *int32) int32 {
	if n == nil {
		return 1
	}
	return *n
}

// podProblems returns the problems that the status of a workload's pods shows.
func (c *Client) podProblems(ctx context.Context, namespace string, w Workload) ([]Problem, error) {
	pods, err := c.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(w.selector)})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	var problems []Problem
	for i := range pods.Items {
		if t, ok := podProblem(&pods.Items[i]); ok {
			problems = append(problems, t)
		}
	}
	switch {
	case w.refused != "":
		problems = append(problems, Problem{Pod: w.Name, Reason: reasonRefused, Message: w.refused})
	case len(pods.Items) == 0 && w.Wanted > 0:
		problems = append(problems, Problem{Pod: w.Name, Reason: reasonNoPods})
	case len(problems) == 0 && !w.Done:
		problems = append(problems, Problem{Pod: w.Name, Reason: reasonStuck})
	}
	return problems, nil
}

// addDetails adds details from events and logs.
func (c *Client) addDetails(ctx context.Context, namespace string, t *Problem) {
	if t.needsEvents() {
		// Later events about a failed pull only report the backoff, or repeat the reason.
		failedPull := fmt.Sprintf("Failed to pull image %q: ", t.Image)
		message := ""
		if t.PullFailed() {
			message = c.lastWarning(ctx, namespace, t.Pod, func(e corev1.Event) bool { return strings.HasPrefix(e.Message, failedPull) })
		}
		if message == "" {
			message = c.lastWarning(ctx, namespace, t.Pod, t.isExplainedBy)
		}
		t.Message = cmp.Or(strings.TrimPrefix(message, failedPull), t.Message)
	}
	if t.Container == "" {
		return
	}
	lines := int64(logLines)
	for _, previous := range []bool{t.ended, false} {
		log, err := c.Clientset.CoreV1().Pods(namespace).GetLogs(t.Pod, &corev1.PodLogOptions{
			Container: t.Container, TailLines: &lines, Previous: previous,
		}).DoRaw(ctx)
		if text := strings.TrimSpace(string(log)); err == nil && text != "" {
			t.Log = strings.Split(text, "\n")
			return
		}
		if apierrors.IsForbidden(err) {
			return
		}
	}
}

// isExplainedBy reports false for an event about another container, whose field path is like spec.containers{app}.
func (t Problem) isExplainedBy(e corev1.Event) bool {
	path := e.InvolvedObject.FieldPath
	return t.Container == "" || path == "" || strings.HasSuffix(path, "{"+t.Container+"}")
}

// eventTime returns the time of an event in nanoseconds. Which field holds it depends
// on the event's source.
func eventTime(e corev1.Event) int64 {
	return max(e.LastTimestamp.UnixNano(), e.EventTime.UnixNano(), e.CreationTimestamp.UnixNano())
}
