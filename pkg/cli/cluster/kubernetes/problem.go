package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// logLines is the number of log lines shown in an error.
const logLines = 10

// These reasons supplement those of the kubelet.
const (
	reasonRefused       = "PodsRefused"
	reasonNoPods        = "NoPods"
	reasonStuck         = "Stuck"
	reasonUnschedulable = "Unschedulable"
	reasonCrashed       = "Crashed"
	reasonStarting      = "ContainerCreating"
	reasonNotReady      = "NotReady"
	reasonFailed        = "Failed"
	reasonTerminating   = "Terminating"
	reasonInitializing  = "PodInitializing"
	reasonFailedMount   = "FailedMount"
	reasonOutOfMemory   = "OOMKilled"
)

// Problem is why a pod is not ready.
type Problem struct {
	// Pod is the name of the pod, or of the workload when it has no pods.
	Pod string
	// Container is the container that is not ready, or "" when it has no log.
	Container string
	// Image is the container's image.
	Image string
	// Reason is a single word, as in Kubernetes' own status.
	Reason string
	// Message is the cluster's explanation, or "".
	Message string
	// Log holds the last lines of the container's log.
	Log []string

	exitCode, restarts int32
	// ended means that the container crashed and waits for its restart, so the previous log
	// shows the cause.
	ended bool
	// earlier is the last exit of a container that runs again, or nil.
	earlier *corev1.ContainerStateTerminated
}

// String returns the problem in one line, without the log.
func (t Problem) String() string { return t.subject() + t.description() }

// subject is the first part of the sentence that description completes.
func (t Problem) subject() string {
	switch t.Reason {
	case reasonRefused, reasonNoPods, reasonStuck:
		return t.Pod + ": "
	}
	return "pod " + t.Pod + ": "
}

func (t Problem) description() string {
	switch t.Reason {
	case reasonRefused:
		return "the cluster refuses its pods" + colon(t.Message)
	case reasonNoPods:
		return "it has no pods yet" + colon(t.Message)
	case reasonStuck:
		return "its pods are ready, but do not use the newest template yet" + colon(t.Message)
	case reasonUnschedulable:
		return "no node can run it" + colon(t.Message)
	case "ErrImagePull", "ImagePullBackOff", "RegistryUnavailable":
		return fmt.Sprintf("the image %s cannot be pulled%s", t.Image, colon(t.Message))
	case "InvalidImageName":
		return fmt.Sprintf("%q is not a valid image name", t.Image)
	case "ErrImageNeverPull":
		return fmt.Sprintf("the image %s is not on the node, and its pull policy is Never", t.Image)
	case reasonCrashed:
		return fmt.Sprintf("it ended with exit code %d%s", t.exitCode, again(t.restarts))
	case reasonOutOfMemory:
		return "it ran out of memory: raise its memory limit"
	case reasonNotReady:
		return "it is running but not ready" + earlierExit(t.earlier) + colon(t.Message)
	case reasonStarting:
		return "it is starting" + colon(t.Message)
	case reasonTerminating:
		return "it is being replaced and has not ended yet"
	default:
		return t.Reason + colon(t.Message)
	}
}

func again(restarts int32) string {
	switch restarts {
	case 0:
		return ""
	case 1:
		return " and crashed again after a restart"
	default:
		return fmt.Sprintf(" and crashed again after %d restarts", restarts)
	}
}

func earlierExit(end *corev1.ContainerStateTerminated) string {
	switch {
	case end == nil:
		return ""
	case end.Reason == reasonOutOfMemory:
		return " (earlier, it ran out of memory)"
	default:
		return fmt.Sprintf(" (earlier, it ended with exit code %d)", end.ExitCode)
	}
}

func colon(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}

// transient reports whether the problem is normal while a pod starts.
func (t Problem) transient() bool {
	switch t.Reason {
	case reasonStarting, reasonNotReady, reasonNoPods, reasonStuck, reasonTerminating, reasonInitializing:
		return true
	}
	return false
}

// needsEvents reports whether only events explain the problem.
func (t Problem) needsEvents() bool {
	switch t.Reason {
	case reasonStarting, reasonNotReady, reasonNoPods, reasonStuck:
		return true
	case "ImagePullBackOff":
		// "Back-off pulling image" says nothing; the failed attempt's event does.
		return t.Message == "" || strings.HasPrefix(t.Message, "Back-off") && !strings.Contains(t.Message, "ErrImagePull: ")
	}
	return false
}

// podProblem tells why a pod is not ready, from its status alone.
func podProblem(pod *corev1.Pod) (Problem, bool) {
	t := Problem{Pod: pod.Name}
	if pod.DeletionTimestamp != nil {
		t.Reason = reasonTerminating
		return t, true
	}
	for _, condition := range pod.Status.Conditions {
		switch {
		case condition.Type == corev1.PodReady && condition.Status == corev1.ConditionTrue:
			return t, false
		case condition.Type == corev1.PodScheduled && condition.Status == corev1.ConditionFalse:
			t.Reason, t.Message = reasonUnschedulable, condition.Message
			return t, true
		}
	}
	if pod.Status.Phase == corev1.PodFailed {
		t.Reason, t.Message = cmp.Or(pod.Status.Reason, reasonFailed), pod.Status.Message
		return t, true
	}
	var all []Problem
	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if t, ok := containerProblem(pod.Name, &status); ok {
			all = append(all, t)
		}
	}
	// An app may crash or stay unready only because its sidecar has no image, so the likeliest cause comes first.
	for _, explains := range []func(Problem) bool{Problem.PullFailed, func(t Problem) bool { return !t.transient() }} {
		if i := slices.IndexFunc(all, explains); i >= 0 {
			return all[i], true
		}
	}
	if len(all) > 0 {
		// A sidecar is not ready while its app restarts, so the container that has exited last is the cause.
		return slices.MaxFunc(all, func(a, b Problem) int { return a.lastExit().Compare(b.lastExit()) }), true
	}
	t.Reason = reasonStarting
	return t, true
}

// lastExit returns when a container that runs again has exited, or else the zero time.
func (t Problem) lastExit() time.Time {
	if t.earlier == nil {
		return time.Time{}
	}
	return t.earlier.FinishedAt.Time
}

// containerProblem tells why a container is not ready. An init container that ended
// successfully counts as ready.
func containerProblem(pod string, s *corev1.ContainerStatus) (Problem, bool) {
	t := Problem{Pod: pod, Image: s.Image, restarts: s.RestartCount}
	after, end := lastExitOf(s)
	switch {
	case s.Ready, after == terminated && end.ExitCode == 0:
		return t, false
	case end != nil && after != restarted:
		return t.crashed(s.Name, end, after == backingOff), true
	case s.State.Waiting != nil:
		t.Reason, t.Message = cmp.Or(s.State.Waiting.Reason, reasonStarting), s.State.Waiting.Message
		return t, true
	default:
		t.Container, t.Reason = s.Name, reasonNotReady
		t.earlier = end
		return t, true
	}
}

func (t Problem) crashed(container string, end *corev1.ContainerStateTerminated, again bool) Problem {
	t.Container, t.Reason, t.ended = container, reasonCrashed, again
	t.exitCode = end.ExitCode
	if text := strings.TrimSpace(end.Message); text != "" {
		t.Log = strings.Split(text, "\n")
	}
	if end.Reason == reasonOutOfMemory {
		t.Reason = end.Reason
	}
	return t
}
