package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// startPoll is the pause between two looks at apps that are starting.
const startPoll = 3 * time.Second

// An outage is an app that should run, and has no ready replica.
type outage struct {
	app string
	// pods include those that terminate.
	pods     []*corev1.Pod
	starting bool
	// describe is the command that shows the cause.
	describe string
}

// replicasByApp groups the pods by namespace and app ID.
func (s *snapshot) replicasByApp() map[string][]*corev1.Pod {
	apps := make(map[string][]*corev1.Pod)
	for i := range s.pods {
		if pod := &s.pods[i]; isReplica(pod) {
			apps[replicaOf(pod)] = append(apps[replicaOf(pod)], pod)
		}
	}
	return apps
}

// replicaOf is like appName, but also knows the app of a sidecar whose ID is only in its arguments.
func replicaOf(pod *corev1.Pod) string {
	if app, ok := kubernetes.AppOf(pod); ok && inject.AppID(pod.Annotations) == "" {
		return pod.Namespace + "/" + app.ID
	}
	return appName(pod)
}

// outages also counts the apps that serve.
func (s *snapshot) outages() (down []outage, serving int) {
	wanted := make(map[string]string) // outage.describe, by app
	for _, w := range s.workloads {
		// Without an ID, each pod is an app of its own.
		if w.NeedsPods() && inject.AppID(w.Pod.Annotations) != "" {
			wanted[appName(w.Pod)] = fmt.Sprintf("kubectl describe %s/%s -n %s", strings.ToLower(w.Kind), w.Name, w.Pod.Namespace)
		}
	}
	for app, pods := range s.replicas {
		if i := slices.IndexFunc(pods, kubernetes.PodActive); i >= 0 {
			wanted[app] = fmt.Sprintf("kubectl describe pod %s -n %s", pods[i].Name, pods[i].Namespace)
		}
	}
	for _, app := range slices.Sorted(maps.Keys(wanted)) {
		if pods := s.replicas[app]; countReady(pods) == 0 {
			down = append(down, outage{app: app, pods: pods, starting: s.anyStarts(pods), describe: wanted[app]})
		}
	}
	return down, len(wanted) - len(down)
}

// anyStarts counts a terminating pod only until its successor exists.
func (s *snapshot) anyStarts(pods []*corev1.Pod) bool {
	hasSuccessor := slices.ContainsFunc(pods, kubernetes.PodActive)
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return kubernetes.PodActive(pod) == hasSuccessor && s.isStarting(pod) })
}

// checkApps checks that each app has a ready replica, unless it is scaled to zero or is a Job.
func checkApps(_ context.Context, s *snapshot) ([]Finding, error) {
	down, serving := s.outages()
	var found []Finding
	for _, o := range down {
		f := problem("the app %s has no ready replica", o.app).WithEffect("calls to it fail, and its events and jobs wait").WithFix("find the cause: %s", o.describe)
		if o.starting {
			f = unchecked("the app "+o.app, info("the app %s is starting, and has no ready replica yet", o.app)).WithFix(`run "dapr doctor -k" again`)
		}
		found = append(found, f)
	}
	if serving > 0 || len(found) == 0 {
		found = append(found, okay("%s with a ready replica", quantity.Count(serving, "app")))
	}
	if s.noWorkloads != nil {
		found = append(found, unchecked("apps without pods", unknown(s.noWorkloads)))
	}
	return found, nil
}

// awaitStarts returns a snapshot in which no app starts its first replica or has just restarted one, or the last one
// after startTime. A verdict during a start would either pass a broken deployment, or fail an app that wakes up.
func (c *Cluster) awaitStarts(ctx context.Context, s *snapshot) (_ *snapshot, err error) {
	deadline := time.Now().Add(startTime + startPoll)
	for isFirst := true; time.Now().Before(deadline); isFirst = false {
		down, _ := s.outages()
		apps := slices.Collect(maps.Keys(s.restarts()))
		for _, o := range down {
			awaitsController := isFirst && len(o.pods) == 0
			isAwaited := o.starting || awaitsController
			if isAwaited && !slices.Contains(apps, o.app) {
				apps = append(apps, o.app)
			}
		}
		if len(apps) == 0 {
			break
		}
		if isFirst {
			c.OnWait(few(apps))
		}
		if !backoff.Sleep(ctx, startPoll) {
			return nil, ctx.Err()
		}
		if s, err = c.read(ctx, s.server); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// effectOf describes what a broken pod means for its app. alone is the effect if no other replica is ready.
func (s *snapshot) effectOf(pod *corev1.Pod, alone string) string {
	others := slices.DeleteFunc(slices.Clone(s.replicas[replicaOf(pod)]), func(other *corev1.Pod) bool { return other == pod })
	if n := countReady(others); n > 0 {
		return othersServe(n)
	}
	return alone
}

func othersServe(n int) string {
	if n == 1 {
		return "1 other replica serves"
	}
	return fmt.Sprintf("%d other replicas serve", n)
}
