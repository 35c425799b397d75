package doctor

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// crashes finds containers that crash after each start, and those that may turn out to.
func (s *snapshot) crashes() []Finding {
	var found []Finding
	for i := range s.pods {
		pod := &s.pods[i]
		if !inject.Enabled(pod.Annotations) || !kubernetes.PodActive(pod) {
			continue
		}
		for _, e := range kubernetes.Exits(pod) {
			if e.Loops {
				found = append(found, problem("the container %s of the pod %s/%s crashes after each start; it has restarted %d times", e.Container, e.Namespace, e.Pod, e.Restarts).
					WithEffect(s.effectOf(pod, "")).WithFix("%s", readLog(e)))
			}
		}
	}
	restarts := s.restarts()
	for _, app := range slices.Sorted(maps.Keys(restarts)) {
		e := restarts[app]
		found = append(found, unchecked("the app "+app, info("the container %s of the pod %s/%s has just exited with code %d", e.Container, e.Namespace, e.Pod, e.Code)).
			WithEffect("it may recover, or keep crashing").WithFix("%s", readLog(e)))
	}
	return found
}

// restarts returns an exit for each app of which it is too early to say whether it is in a crash loop. For example, a
// new replica has exited once, and runs again without being ready.
func (s *snapshot) restarts() map[string]kubernetes.Exit {
	restarts := make(map[string]kubernetes.Exit)
	for app, pods := range s.replicas {
		if slices.ContainsFunc(pods, loops) {
			continue
		}
		for _, pod := range pods {
			for _, e := range kubernetes.Exits(pod) {
				// A container without a readiness probe is ready whenever it runs, also between two crashes.
				keepsExiting := e.Container != inject.ContainerName && e.Restarts > 1
				isInDoubt := keepsExiting || !kubernetes.PodReady(pod)
				if kubernetes.PodActive(pod) && e.IsRecent(s.Now()) && isInDoubt {
					restarts[app] = e
				}
			}
		}
	}
	return restarts
}

func loops(pod *corev1.Pod) bool {
	return kubernetes.PodActive(pod) && slices.ContainsFunc(kubernetes.Exits(pod), func(e kubernetes.Exit) bool { return e.Loops })
}

// awaitedExit returns the exit of a container without which the sidecar cannot become ready: an init container, or an
// app whose port it waits for.
func (s *snapshot) awaitedExit(pod *corev1.Pod) (kubernetes.Exit, bool) {
	e, found := kubernetes.AppExit(pod, s.Now())
	isAwaited := e.Init || pod.Annotations[inject.Prefix+"app-port"] != ""
	return e, found && isAwaited
}

func readLog(e kubernetes.Exit) string {
	return "read the reason in its log: kubectl " + strings.Join(e.LogArguments(), " ")
}
