package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

const (
	// projectLabel is on the pods that "dapr deploy" runs for an app, also on those without a sidecar, such as a migration's.
	projectLabel = "deploy.dapr.io/project"
	// nameLabel has the app's ID on these pods.
	nameLabel = "app.kubernetes.io/name"
	// defaultContainer is kubectl's annotation for the container that matters most.
	defaultContainer = "kubectl.kubernetes.io/default-container"
	// parallelLogs is the number of logs whose past lines are read at a time.
	parallelLogs = 8
	// logsInMemory is the number of logs that are read before their lines are cut to the tail.
	logsInMemory = 32
)

// AppLogs reads the logs of all pods of some apps: those of the apps' containers and of their sidecars, each with the
// run before its last restart.
type AppLogs struct {
	// Pod, unless it is "", is the only pod that is read. NoApp and NoSidecar leave out those containers.
	Pod              string
	NoApp, NoSidecar bool
	// Tail is the number of past lines of each app. A negative number means all.
	Tail int

	client    *Client
	namespace string
	ids       []string
	// pods are those of the apps when FindAppLogs was called.
	pods []corev1.Pod

	mu sync.Mutex
	// latest has the time of the last line that was read, by container ID.
	latest map[string]time.Time
}

// LogLine is a line of AppLogs, without its line feed.
type LogLine struct {
	App, Pod  string
	OfSidecar bool
	// Time is when the node has received the line.
	Time time.Time
	Text string
	// IsRest marks the further parts of a line that is longer than 64 KiB.
	IsRest bool
}

// Prefixed returns the text with the prefix that its program has in the logs of "dapr run".
func (l LogLine) Prefixed() string {
	if l.OfSidecar {
		return "== DAPR == " + l.Text
	}
	return "== APP == " + l.Text
}

// FindAppLogs finds the pods of apps. An app may have none.
func (c *Client) FindAppLogs(ctx context.Context, namespace string, ids ...string) (*AppLogs, error) {
	list, err := c.listPods(ctx, namespace)
	if err != nil {
		return nil, err
	}
	pods := slices.DeleteFunc(list.Items, func(pod corev1.Pod) bool { return !slices.Contains(ids, appIDOf(&pod)) })
	slices.SortFunc(pods, func(a, b corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	return &AppLogs{client: c, namespace: namespace, ids: ids, pods: pods, latest: make(map[string]time.Time)}, nil
}

// appIDOf returns "" for a pod that belongs to no app.
func appIDOf(pod *corev1.Pod) string {
	if app, hasSidecar := AppOf(pod); hasSidecar {
		return app.ID
	}
	if pod.Labels[projectLabel] != "" {
		return pod.Labels[nameLabel]
	}
	return ""
}

// Pods returns the sorted names of the apps' pods.
func (l *AppLogs) Pods() (names []string) {
	for i := range l.pods {
		names = append(names, l.pods[i].Name)
	}
	return names
}

// IsOfProject reports whether "dapr deploy" has created the apps' pods.
func (l *AppLogs) IsOfProject() bool {
	return slices.ContainsFunc(l.pods, func(pod corev1.Pod) bool { return pod.Labels[projectLabel] != "" })
}

// Notes explains what the lines do not show: which containers have exited, and which pods have no log yet.
func (l *AppLogs) Notes() (notes []string) {
	for i := range l.pods {
		pod := &l.pods[i]
		if l.Pod != "" && pod.Name != l.Pod {
			continue
		}
		for _, exit := range Exits(pod) {
			notes = append(notes, fmt.Sprintf("The container %s of the pod %s has exited with code %d (restarts: %d)", exit.Container, pod.Name, exit.Code, exit.Restarts))
		}
		if len(l.runsOf(pod)) == 0 {
			_, status := podStatus(pod)
			notes = append(notes, fmt.Sprintf("The pod %s has no such log: its status is %s", pod.Name, cmp.Or(pod.Status.Reason, status)))
		}
	}
	return notes
}

// runsOf returns those of a pod that are to be read.
func (l *AppLogs) runsOf(pod *corev1.Pod) (runs []containerRun) {
	appID := appIDOf(pod)
	isOtherPod := l.Pod != "" && pod.Name != l.Pod
	if isOtherPod || !slices.Contains(l.ids, appID) {
		return nil
	}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		isWanted := !l.NoSidecar
		if s.Name != sidecarName {
			isWanted = !l.NoApp && isOfApp(pod, &s)
		}
		if !isWanted {
			continue
		}
		run := containerRun{app: App{Namespace: pod.Namespace, Pod: pod.Name, ID: appID}, container: s.Name}
		if last := s.LastTerminationState.Terminated; last != nil && last.ContainerID != "" {
			previous := run
			previous.id = last.ContainerID
			previous.isPrevious = true
			runs = append(runs, previous)
		}
		// While a container waits for its restart, the kubelet returns the previous log for it too.
		if s.State.Waiting == nil && s.ContainerID != "" {
			run.id = s.ContainerID
			run.isRunning = s.State.Running != nil
			runs = append(runs, run)
		}
	}
	return runs
}

// isOfApp reports whether a container's output counts as the app's. That of an init container does while it holds up the pod.
func isOfApp(pod *corev1.Pod, s *corev1.ContainerStatus) bool {
	if i := slices.IndexFunc(pod.Spec.InitContainers, func(c corev1.Container) bool { return c.Name == s.Name }); i >= 0 {
		hasSucceeded := s.State.Terminated != nil && s.State.Terminated.ExitCode == 0
		return pod.Spec.InitContainers[i].RestartPolicy == nil && !hasSucceeded
	}
	chosen := pod.Annotations[defaultContainer]
	return chosen == "" || chosen == s.Name
}

// Past returns the lines so far, in the order of their times. It also returns those of the other logs if one cannot be
// read, as on a node that is down.
func (l *AppLogs) Past(ctx context.Context) (all []LogLine, err error) {
	var runs []containerRun
	for i := range l.pods {
		runs = append(runs, l.runsOf(&l.pods[i])...)
	}
	for some := range slices.Chunk(runs, logsInMemory) {
		lines, unread := l.readPast(ctx, some)
		err = errors.Join(err, unread)
		all = append(all, lines...)
		slices.SortStableFunc(all, func(a, b LogLine) int { return a.Time.Compare(b.Time) })
		all = lastOfEachApp(all, l.Tail)
	}
	return all, err
}

func (l *AppLogs) readPast(ctx context.Context, runs []containerRun) ([]LogLine, error) {
	logs := make([][]LogLine, len(runs))
	errs := make([]error, len(runs))
	var reading errgroup.Group
	reading.SetLimit(parallelLogs)
	for i, run := range runs {
		reading.Go(func() error {
			errs[i] = l.read(ctx, run, LogOptions{Tail: l.Tail}, func(line LogLine) { logs[i] = append(logs[i], line) })
			return nil
		})
	}
	_ = reading.Wait() // errs has the failures.
	return slices.Concat(logs...), errors.Join(errs...)
}

func lastOfEachApp(lines []LogLine, tail int) []LogLine {
	if tail < 0 {
		return lines
	}
	remaining := make(map[string]int)
	for _, line := range lines {
		remaining[line.App]++
	}
	var kept []LogLine
	for _, line := range lines {
		if remaining[line.App] <= tail {
			kept = append(kept, line)
		}
		remaining[line.App]--
	}
	return kept
}

// Follow passes each line after those of Past to visit, until ctx ends. It includes new pods and restarted containers.
// Several goroutines call visit, and report, which gets the errors of single logs.
func (l *AppLogs) Follow(ctx context.Context, visit func(LogLine), report func(error)) error {
	selector := metav1.ListOptions{LabelSelector: inject.LabelAppID}
	if l.IsOfProject() {
		selector.LabelSelector = projectLabel
	}
	return l.client.follow(ctx, l.namespace, selector, l.Tail, l.runsOf, func(ctx context.Context, run containerRun, o LogOptions) error {
		err := l.read(ctx, run, o, visit)
		if err != nil && ctx.Err() == nil {
			report(err)
		}
		return err
	})
}

// read continues a log after the last line that it has passed on.
func (l *AppLogs) read(ctx context.Context, run containerRun, o LogOptions, visit func(LogLine)) error {
	l.mu.Lock()
	after := l.latest[run.id]
	l.mu.Unlock()
	if !after.IsZero() {
		o.Since = after
		o.Tail = -1
	}
	o.Previous = run.isPrevious
	o.Timestamps = true
	last := LogLine{App: run.app.ID, Pod: run.app.Pod, OfSidecar: run.container == sidecarName}
	isOld := false
	lines := lineFunc(func(text []byte) error {
		stamp, rest, _ := strings.Cut(string(text), " ")
		at, err := time.Parse(time.RFC3339Nano, stamp)
		last.IsRest = err != nil
		if err == nil {
			isOld = !at.After(after) // Since is rounded to seconds.
			if at.After(last.Time) { // The times of the standard output and the standard error can cross.
				last.Time = at
			}
		} else if run.isPrevious && last.Time.IsZero() { // The kubelet says that it has deleted this log.
			return nil
		} else { // It is the next part of a long line.
			rest = string(text)
		}
		if !isOld {
			last.Text = strings.TrimSuffix(rest, "\n")
			visit(last)
		}
		return nil
	})
	err := l.client.Logs(ctx, run.app, run.container, lines, o)
	l.mu.Lock()
	defer l.mu.Unlock()
	if last.Time.After(after) {
		l.latest[run.id] = last.Time
	}
	return err
}
