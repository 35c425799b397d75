package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// sidecarName is the name of the sidecar's container in every pod.
const sidecarName = "daprd"

// App is one pod of an app with a sidecar.
type App struct {
	Namespace, Pod string
	ID             string
	// Port is empty when the app does not listen on a port.
	Port    string
	Created time.Time

	apiToken ContainerVariable
	exit     Exit

	ended, succeeded, running, ending, ready, hasScheduler, joinable bool
	metricsPort                                                      string
}

// MetricsPort returns the port of the sidecar's metrics, or 0 if it serves none.
func (a App) MetricsPort() int {
	port, _ := strconv.Atoi(a.metricsPort) // 0 without the flag
	return port
}

// Running reports whether the pod has started and has not ended.
func (a App) Running() bool { return a.running }

// Ending reports whether the pod was deleted, and is about to end.
func (a App) Ending() bool { return a.ending }

// Ended reports whether no container of the pod will run again.
func (a App) Ended() bool { return a.ended }

// Succeeded reports whether the pod has ended without a failure, like that of a completed Job.
func (a App) Succeeded() bool { return a.succeeded }

// Exit is that of an app's container which is down or has just restarted, unless the sidecar is down too. Otherwise it is zero.
func (a App) Exit() Exit { return a.exit }

// APIToken says where the sidecar gets its API token. It is zero if the sidecar demands none.
func (a App) APIToken() ContainerVariable { return a.apiToken }

// Ready reports whether the sidecar's container is ready.
func (a App) Ready() bool { return a.ready }

// HasScheduler reports whether the sidecar was given the address of a scheduler.
func (a App) HasScheduler() bool { return a.hasScheduler }

// Joinable reports whether the sidecar runs and accepts the sessions of "dapr run --join".
func (a App) Joinable() bool { return a.joinable }

func (c *Client) listPods(ctx context.Context, namespace string) (pods *corev1.PodList, err error) {
	err = c.request(ctx, "list pods", func(ctx context.Context) (err error) {
		pods, err = c.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
		return err
	})
	return pods, err
}

// Apps lists the pods that have a sidecar, sorted by namespace in descending order,
// then by app id and pod. Scripts depend on that order. An empty namespace means all
// namespaces.
func (c *Client) Apps(ctx context.Context, namespace string) ([]App, error) {
	pods, err := c.listPods(ctx, namespace)
	if err != nil {
		return nil, err
	}
	var apps []App
	for i := range pods.Items {
		if app, ok := AppOf(&pods.Items[i]); ok {
			apps = append(apps, app)
		}
	}
	slices.SortFunc(apps, func(a, b App) int {
		return cmp.Or(-cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Pod, b.Pod))
	})
	return apps, nil
}

// sidecar returns the sidecar's container, or nil when the pod has none. A native
// sidecar is an init container.
func sidecar(pod *corev1.Pod) *corev1.Container {
	for _, containers := range [][]corev1.Container{pod.Spec.Containers, pod.Spec.InitContainers} {
		for i := range containers {
			if containers[i].Name == sidecarName {
				return &containers[i]
			}
		}
	}
	return nil
}

// AppOf reads an app's id and port from the arguments of its sidecar. It reports false if the pod has none,
// or only exports or imports the app's state.
func AppOf(pod *corev1.Pod) (App, bool) {
	container := sidecar(pod)
	if container == nil || pod.Labels[stateapi.PodLabel] != "" {
		return App{}, false
	}
	args := slices.Concat(container.Command, container.Args)
	_, runs := sidecarID(pod)
	exit, _ := AppExit(pod, time.Now())
	return App{
		Namespace: pod.Namespace, Pod: pod.Name, Created: pod.CreationTimestamp.Time,
		ID: argument(args, "--app-id"), Port: argument(args, "--app-port"), ended: PodEnded(pod),
		running: pod.Status.Phase == corev1.PodRunning, ending: pod.DeletionTimestamp != nil, metricsPort: argument(args, "--metrics-port"),
		succeeded:    pod.Status.Phase == corev1.PodSucceeded,
		exit:         exit,
		apiToken:     SidecarVariable(pod, "DAPR_API_TOKEN"),
		hasScheduler: strings.TrimSpace(argument(args, "--scheduler-host-address")) != "",
		joinable:     runs && slices.ContainsFunc(container.Env, func(v corev1.EnvVar) bool { return v.Name == joinapi.Variable }),
		ready: slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
			return s.Name == sidecarName && s.Ready
		}),
	}, true
}

// argument returns the value of a flag, or "" when the flag is not set.
func argument(args []string, flag string) string {
	for i, arg := range args {
		if arg == flag && i+1 < len(args) {
			return args[i+1]
		}
		if value, ok := strings.CutPrefix(arg, flag+"="); ok {
			return value
		}
	}
	return ""
}

// FindApp returns the pod with the given name of an app, or the app's first pod when
// the name is empty: preferably one that runs and stays, or else one that has not ended. The error says that the app
// is asleep, or lists the apps that exist.
func (c *Client) FindApp(ctx context.Context, namespace, id, pod string) (App, error) {
	apps, err := c.Apps(ctx, namespace)
	if err != nil {
		return App{}, err
	}
	running := slices.IndexFunc(apps, func(app App) bool { return app.ID == id && app.running && !app.ending })
	if running < 0 {
		running = slices.IndexFunc(apps, func(app App) bool { return app.ID == id && !app.ended })
	}
	if pod == "" && running >= 0 {
		return apps[running], nil
	}
	var ids, pods []string
	for _, app := range apps {
		if app.ID != id {
			ids = append(ids, app.ID)
			continue
		}
		if pod == "" || app.Pod == pod {
			return app, nil
		}
		pods = append(pods, app.Pod)
	}
	if len(pods) == 0 && id != "" {
		if err := scaledtozero.Refuse(ctx, c.Clientset.AppsV1(), namespace, id); err != nil {
			return App{}, err
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	switch near := nearest.Name(id, ids); {
	case len(pods) > 0:
		return App{}, fmt.Errorf("the app %q has no pod %q in the namespace %s; it has %s", id, pod, namespace, strings.Join(pods, ", "))
	case near != "":
		return App{}, fmt.Errorf("no pod in the namespace %s has a sidecar of the app %q; did you mean %q?", namespace, id, near)
	case len(ids) > 0:
		return App{}, fmt.Errorf("no pod in the namespace %s has a sidecar of the app %q; there are %s", namespace, id, strings.Join(ids, ", "))
	default:
		return App{}, fmt.Errorf("no pod in the namespace %s has a sidecar; give another with --namespace, or see \"dapr list -k -A\"", namespace)
	}
}
