package kubernetes

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

const (
	// Probation is how long a restarted container must run before its exit counts as over.
	Probation = time.Minute
	// backoffReset is how long a container must run before the kubelet forgets its earlier exits.
	backoffReset = 10 * time.Minute
)

// An Exit is the last exit of a container that has not finished its work.
type Exit struct {
	Namespace, Pod, Container string
	Code, Restarts            int32
	// Init means that the container is an init container, which includes native sidecars.
	Init bool
	// Down means that the container has not started again. Loops means that it is down after repeated exits.
	Down, Loops bool
	// Since is the time of the exit or, if the container runs again, of its start.
	Since time.Time

	// isPrevious means that the kubelet has the log as that of the previous run.
	isPrevious bool
}

// afterExit is where a container is after its last exit. In a crash loop it goes through terminated, backingOff and
// restarted. The kubelet can report the first for much of the backoff, so backingOff alone misses loops.
type afterExit int

const (
	noExit     afterExit = iota // it has had none, or waits for another reason, such as its image
	terminated                  // the kubelet has not planned a restart yet
	backingOff                  // it waits for its restart
	restarted                   // it runs again
)

// lastExitOf reads the status of a container. The end is nil with noExit, and can be with backingOff.
func lastExitOf(s *corev1.ContainerStatus) (afterExit, *corev1.ContainerStateTerminated) {
	last := s.LastTerminationState.Terminated
	switch {
	case s.State.Terminated != nil:
		return terminated, s.State.Terminated
	case s.State.Waiting != nil && s.State.Waiting.Reason == "CrashLoopBackOff":
		return backingOff, last
	case s.State.Running != nil && last != nil:
		return restarted, last
	}
	return noExit, nil
}

// Exits returns the last exit of each of a pod's containers that has had one.
func Exits(pod *corev1.Pod) (exits []Exit) {
	runsOnce := pod.Spec.RestartPolicy == corev1.RestartPolicyNever || pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
	for i, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		e := Exit{Namespace: pod.Namespace, Pod: pod.Name, Container: s.Name, Restarts: s.RestartCount, Init: i < len(pod.Status.InitContainerStatuses)}
		after, end := lastExitOf(&s)
		hasFinished := after == terminated && end.ExitCode == 0 && (e.Init || runsOnce)
		if after == noExit || hasFinished {
			continue
		}
		if end != nil {
			e.Code = end.ExitCode
			e.Since = end.FinishedAt.Time
		}
		e.Down = after != restarted
		e.isPrevious = after != terminated
		switch after {
		case terminated:
			e.Loops = s.RestartCount > 0 && end.FinishedAt.Sub(end.StartedAt.Time) < backoffReset
		case backingOff:
			e.Loops = true
		default:
			e.Since = s.State.Running.StartedAt.Time
		}
		exits = append(exits, e)
	}
	return exits
}

// IsRecent reports whether the exit, or the restart after it, is younger than Probation.
func (e Exit) IsRecent(now time.Time) bool { return now.Sub(e.Since) < Probation }

// LogArguments returns the arguments of kubectl that print the log of the run that has ended.
func (e Exit) LogArguments() []string {
	args := []string{"logs", e.Pod, "-n", e.Namespace, "-c", e.Container}
	if e.isPrevious {
		args = append(args, "--previous")
	}
	return args
}

// AppExit returns the exit of an app's container that is down or has just restarted. It returns false while the
// sidecar is down too, because many apps exit without their sidecar.
func AppExit(pod *corev1.Pod, now time.Time) (Exit, bool) {
	exits := Exits(pod)
	if slices.ContainsFunc(exits, func(e Exit) bool { return e.Container == inject.ContainerName && e.Down }) {
		return Exit{}, false
	}
	for _, e := range exits {
		if e.Container != inject.ContainerName && (e.Down || e.IsRecent(now)) {
			return e, true
		}
	}
	return Exit{}, false
}
