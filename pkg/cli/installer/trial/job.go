package trial

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const (
	pollInterval = 500 * time.Millisecond
	// requestTimeout bounds the requests that an interruption does not end.
	requestTimeout = 30 * time.Second
	// keepFinished is how long Kubernetes keeps a Job that nobody deletes.
	keepFinished = 30 * time.Second
)

// pullError is the failure of a pod that does not get its image.
type pullError struct {
	error
	denied bool
}

// admit asks the API server in a dry run, and returns the pod as it would be stored.
func (t *trial) admit(ctx context.Context, pod *corev1.Pod) (*corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	admitted, err := t.cluster.Clientset.CoreV1().Pods(pod.Namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	refused := apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
	switch {
	case err == nil:
		return admitted, nil
	case !refused:
		return nil, unprovenError{err}
	case strings.Contains(err.Error(), "exceeded quota"): // it may fit once the old pod has gone
		return nil, unprovenError{fmt.Errorf("there is no room for one more pod, which a rolling update needs too: %w", err)}
	}
	return nil, fmt.Errorf("the cluster refuses its pod: %w", err)
}

// start runs c in the place of a whole pod.
func (t *trial) start(ctx context.Context, whole *corev1.Pod, c corev1.Container) error {
	if t.fromRegistry && c.ImagePullPolicy != corev1.PullNever {
		c.ImagePullPolicy = corev1.PullAlways // a node would use the copy that a pod with the password has pulled
	}
	pod := reduce(whole, c)
	_, err := t.admit(ctx, pod)
	if err != nil {
		resemble(pod, whole)
		_, err = t.admit(ctx, pod)
	}
	if err != nil {
		return unprovenError{err} // a policy may object to the trial alone
	}
	key, err := json.Marshal(pod)
	if err != nil {
		return err
	}
	t.mu.Lock()
	run := t.runs[string(key)]
	if run == nil {
		run = sync.OnceValue(func() error { return t.runJob(ctx, pod) })
		t.runs[string(key)] = run
	}
	t.mu.Unlock()
	return run()
}

// JobOf returns a Job that runs a pod once, until the deadline. Kubernetes removes a Job by itself if this process is
// killed, which it does not do for a pod.
func JobOf(pod *corev1.Pod, deadline time.Duration) *batchv1.Job {
	return &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{GenerateName: pod.GenerateName, Labels: pod.Labels},
		Spec: batchv1.JobSpec{
			BackoffLimit:            new(int32(0)),
			ActiveDeadlineSeconds:   new(int64(deadline.Seconds())),
			TTLSecondsAfterFinished: new(int32(keepFinished.Seconds())),
			Template:                corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: pod.Labels, Annotations: pod.Annotations}, Spec: pod.Spec},
		},
	}
}

func (t *trial) runJob(ctx context.Context, pod *corev1.Pod) error {
	jobs := t.cluster.Clientset.BatchV1().Jobs(pod.Namespace)
	creating, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	job, err := jobs.Create(creating, JobOf(pod, t.Timeout+time.Second), metav1.CreateOptions{FieldManager: kubernetes.FieldManager})
	if err != nil {
		return unprovenError{fmt.Errorf("create a Job: %w", err)}
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		defer cancel()
		if err := jobs.Delete(ctx, job.Name, metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationBackground)}); err != nil && !apierrors.IsNotFound(err) {
			t.Warn("The Job %s/%s stays until Kubernetes removes it: %v", job.Namespace, job.Name, err)
		}
	}()
	last := "its pod is still starting"
	delayed := kubernetes.Once(func(p kubernetes.Problem) {
		last = p.String()
		t.Warn("A trial in the namespace %s waits for the %s", job.Namespace, p)
	})
	var outcome error
	err = wait.PollUntilContextTimeout(ctx, pollInterval, t.Timeout, true, func(ctx context.Context) (decided bool, _ error) {
		decided, outcome = t.look(ctx, job, delayed)
		return decided, nil
	})
	if err != nil {
		return unprovenError{fmt.Errorf("not done within --timeout: %s", last)}
	}
	return outcome
}

// look reports whether the trial is decided, and why it has failed.
func (t *trial) look(ctx context.Context, job *batchv1.Job, delayed func(kubernetes.Problem)) (decided bool, failure error) {
	pods, _ := t.cluster.Clientset.CoreV1().Pods(job.Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(job.Spec.Selector)}) // an error counts as no pod yet
	if pods == nil || len(pods.Items) == 0 {
		if refusal, refused := t.cluster.Refusal(ctx, job.Namespace, job.Name); refused {
			return true, unprovenError{errors.New(refusal.Message)}
		}
		return false, nil
	}
	pod := &pods.Items[0]
	if slices.ContainsFunc(pod.Status.ContainerStatuses, hasSucceeded) {
		return true, nil
	}
	problem, stuck := t.cluster.StartProblem(ctx, pod)
	switch {
	case !stuck:
		return false, nil
	case problem.Unschedulable():
		delayed(problem)
		return false, nil
	case problem.PullFailed():
		return true, pullError{fmt.Errorf("%s; %s", withoutPod(problem), pullAdvice(problem, pod)), problem.PullDenied()}
	case t.quotesLog && len(problem.Log) > 0:
		return true, errors.New(strings.Join(strings.Fields(strings.Join(problem.Log, " ")), " "))
	}
	return true, errors.New(withoutPod(problem))
}

// hasSucceeded ignores other containers, such as a mesh's proxy.
func hasSucceeded(s corev1.ContainerStatus) bool {
	return s.Name == name && s.State.Terminated != nil && s.State.Terminated.ExitCode == 0
}

// withoutPod leaves out the name of a pod that is gone when the user reads it.
func withoutPod(p kubernetes.Problem) string {
	return strings.TrimPrefix(p.String(), "pod "+p.Pod+": ")
}

func pullAdvice(p kubernetes.Problem, pod *corev1.Pod) string {
	const push = `push it with "dapr image push REGISTRY", and pass that registry with --image-registry`
	var secrets []string
	for _, secret := range pod.Spec.ImagePullSecrets {
		secrets = append(secrets, secret.Name)
	}
	switch {
	case !p.PullDenied():
		return push
	case len(secrets) == 0:
		return push + ". If the registry needs a password, name a pull Secret with --set global.imagePullSecrets=NAME"
	}
	return fmt.Sprintf("the namespace %s needs the registry's password in the pull Secret %s", pod.Namespace, strings.Join(secrets, " or "))
}
