package migration

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// askTimeout bounds the question to one sidecar.
const askTimeout = 20 * time.Second

// Move is how an app gets the new sidecar.
type Move string

// The ways to move an app.
const (
	// Roll is a rolling update.
	Roll Move = "roll"
	// Stop ends all pods of the app before the first new one starts.
	Stop Move = "stop"
	// Leave keeps Dapr's sidecar, which works with the new control plane, until the user replaces the pods.
	Leave Move = "leave"
)

// App is what a migration does with the pods of one app id.
type App struct {
	Namespace string `json:"namespace"`
	ID        string `json:"id"`
	Move      Move   `json:"move"`
	// Why is the reason for a Move other than Roll.
	Why       string `json:"why,omitempty"`
	Actors    bool   `json:"actors,omitempty"`
	Workflows bool   `json:"workflows,omitempty"`
	// Unsure means that the app may have workflows.
	Unsure bool `json:"unsure,omitempty"`
	// Ready means that a pod was ready before the migration.
	Ready bool `json:"ready,omitempty"`

	// Pods is the number of its pods.
	Pods int `json:"-"`
	// Start is how long a pod has needed to become ready, and Grace how long it may take to end.
	Start, Grace time.Duration `json:"-"`
	// Gap means that even a rolling update leaves the app without a pod.
	Gap bool `json:"-"`

	// annotations come from one of the app's pods. actorTypes lists what its sidecars host.
	annotations map[string]string
	actorTypes  []string
	versions    sidecarVersions
	// stays is why the app's pods cannot be deleted and come back with our sidecar, or "".
	stays string
	// blocked means that the app would have to stop, but stays.
	blocked bool
}

func (a App) String() string { return a.Namespace + "/" + a.ID }

// sidecarPod is a pod with what package kubernetes has read from its sidecar.
type sidecarPod struct {
	*corev1.Pod
	app kubernetes.App
}

// listPods returns the pods that have a sidecar and have not ended, by NAMESPACE/ID.
func (m *Migration) listPods(ctx context.Context, namespace string) (map[string][]sidecarPod, error) {
	pods, err := m.cluster.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	all := make(map[string][]sidecarPod)
	for i := range pods.Items {
		if app, ok := kubernetes.AppOf(&pods.Items[i]); ok && !app.Ended() {
			name := app.Namespace + "/" + app.ID
			all[name] = append(all[name], sidecarPod{&pods.Items[i], app})
		}
	}
	return all, nil
}

// survey decides how each app moves. Those that host actors come first, because only the new sidecars fence their writes.
func (m *Migration) survey(ctx context.Context, resources []resource.Resource, f *Findings) ([]App, error) {
	byApp, err := m.listPods(ctx, m.record.Scope)
	if err != nil {
		return nil, err
	}
	var apps []App
	for _, pods := range byApp {
		apps = append(apps, App{Namespace: pods[0].Namespace, ID: pods[0].app.ID, Move: Roll, Pods: len(pods), annotations: pods[0].Annotations})
	}
	var group panics.Group
	group.SetLimit(sidecars.AtOnce)
	for i := range apps {
		group.Go(func() error { return m.examine(ctx, &apps[i], byApp[apps[i].String()], resources) })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	slices.SortFunc(apps, func(a, b App) int {
		switch {
		case a.Actors == b.Actors:
			return cmp.Compare(a.String(), b.String())
		case a.Actors:
			return -1
		}
		return 1
	})
	for _, app := range apps {
		m.checkApp(app, f)
	}
	return apps, nil
}

func (m *Migration) examine(ctx context.Context, app *App, pods []sidecarPod, resources []resource.Resource) error {
	// Pods of one controller are alike, but an app may have several, such as a web server and a worker.
	asked := make(map[string]bool)
	slices.SortStableFunc(pods, func(a, b sidecarPod) int { return cmp.Compare(installer.StartTime(b.Pod), installer.StartTime(a.Pod)) }) // ready ones first
	var silent bool
	var unrollable string
	app.versions = make(sidecarVersions)
	for _, pod := range pods {
		app.versions.add(pod.Pod, "")
		if start := installer.StartTime(pod.Pod); start > 0 {
			app.Ready, app.Start = true, start // the last is the shortest, and a pod may have been unready since
		}
		if grace := pod.Spec.TerminationGracePeriodSeconds; grace != nil {
			app.Grace = max(app.Grace, time.Duration(*grace)*time.Second)
		}
		app.stays = cmp.Or(app.stays, whyStays(pod.Pod))
		owner := metav1.GetControllerOf(pod.Pod)
		if owner != nil && asked[owner.Name] {
			continue
		}
		if owner != nil {
			asked[owner.Name] = true
			obstacle, err := m.whyNoRoll(ctx, app, pod.Pod, owner)
			if err != nil {
				return err
			}
			unrollable = cmp.Or(unrollable, obstacle)
		}
		if err := m.ask(ctx, app, pod); err != nil {
			silent = true
		}
	}
	app.decide(resources, silent, unrollable)
	return nil
}

// decide sets the Move. silent means that a sidecar has not said what it hosts.
func (a *App) decide(resources []resource.Resource, silent bool, unrollable string) {
	uses := func(name string) bool {
		return slices.ContainsFunc(resource.Select[*resource.Component](resources), func(c *resource.Component) bool {
			value, set := setting(c, name)
			return set && !strings.EqualFold(value, "false") && c.Namespace() == a.Namespace && c.InScope(a.ID)
		})
	}
	a.Unsure = silent && !a.Workflows && uses("actorStateStore")
	switch {
	case a.Workflows:
		a.Move, a.Why = Stop, "it runs workflows"
	case a.Unsure:
		a.Move, a.Why = Stop, "it may run workflows, and its metadata cannot be read"
	case uses("outboxInternalTopic"):
		a.Move, a.Why = Stop, "old and new sidecars cannot share its outboxInternalTopic"
	case a.stays != "" || unrollable != "":
		a.Move, a.Why = Leave, cmp.Or(a.stays, unrollable)
	case !a.Ready:
		a.Move, a.Why = Leave, "none of its pods is ready"
	}
	a.blocked = a.Move == Stop && a.stays != ""
	if a.blocked {
		a.Move, a.Why = Leave, a.Why+", but "+a.stays
	}
}

func whyStays(pod *corev1.Pod) string {
	switch owner := metav1.GetControllerOf(pod); {
	case pod.Labels["dapr.io/sidecar-injected"] != "true":
		return "its manifest has its own container daprd"
	case pod.Annotations[inject.Prefix+"sidecar-image"] != "":
		return "its annotation dapr.io/sidecar-image names the image"
	case owner == nil || !slices.Contains(controllers(), strings.ToLower(owner.Kind)+"s"):
		return "nothing would replace its pod " + pod.Name
	}
	return ""
}

// whyNoRoll returns why kubernetes.Client.RestartApp would not replace a pod, or "".
func (m *Migration) whyNoRoll(ctx context.Context, app *App, pod *corev1.Pod, owner *metav1.OwnerReference) (string, error) {
	api := m.cluster.Clientset.AppsV1()
	hash := pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	switch {
	case owner.APIVersion == "apps/v1" && owner.Kind == "StatefulSet":
		set, err := api.StatefulSets(pod.Namespace).Get(ctx, owner.Name, metav1.GetOptions{})
		if err != nil {
			return "", fmt.Errorf("read the StatefulSet of the app %s: %w", app, err)
		}
		app.Gap = app.Gap || set.Status.Replicas == 1
		if set.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType {
			return "its StatefulSet has the update strategy OnDelete", nil
		}
		return "", nil
	case owner.Kind == "ReplicaSet" && hash != "":
		d, err := api.Deployments(pod.Namespace).Get(ctx, strings.TrimSuffix(owner.Name, "-"+hash), metav1.GetOptions{})
		if err != nil {
			return "its ReplicaSet has no Deployment", gone(err)
		}
		app.Gap = app.Gap || d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType
		if d.Spec.Paused {
			return "its Deployment is paused", nil
		}
		return "", nil
	}
	return "its pods belong to no Deployment or StatefulSet", nil
}

// connect returns the sidecar of a pod, with the API token from the pod's Secret.
func (m *Migration) connect(ctx context.Context, pod sidecarPod) (sidecars.Sidecar, error) {
	finder := sidecars.Finder{Cluster: m.cluster}
	if name := pod.Annotations[inject.Prefix+"api-token-secret"]; name != "" {
		secret, err := m.cluster.Clientset.CoreV1().Secrets(pod.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return sidecars.Sidecar{}, fmt.Errorf("read the API token of the pod %s/%s: %w", pod.Namespace, pod.Name, err)
		}
		finder.Token = string(secret.Data["token"])
	}
	return finder.OfPod(pod.app), nil
}

// ask notes what the sidecar of a pod hosts.
func (m *Migration) ask(ctx context.Context, app *App, pod sidecarPod) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	sidecar, err := m.connect(ctx, pod)
	if err != nil {
		return err
	}
	metadata, err := sidecars.Ask(ctx, sidecar, func(c sidecarapi.Client) (sidecarapi.Metadata, error) { return c.Metadata(ctx) })
	app.versions.add(pod.Pod, metadata.DaprVersion)
	app.Workflows = app.Workflows || metadata.Workflows.ConnectedWorkers > 0
	for _, hosted := range metadata.Actors.Hosted {
		if !reservedactor.Is(hosted.Type) && !slices.Contains(app.actorTypes, hosted.Type) {
			app.Actors, app.actorTypes = true, append(app.actorTypes, hosted.Type)
		}
	}
	return err
}

// markWorkflows notes the apps, as NAMESPACE/ID, for whose workflows the scheduler has reminders. Some may have no worker
// at the moment, or no pod.
func markWorkflows(apps []App, names []string) []App {
	for _, name := range names {
		at := slices.IndexFunc(apps, func(a App) bool { return a.String() == name })
		switch {
		case at < 0:
			namespace, id, _ := strings.Cut(name, "/")
			apps = append(apps, App{Namespace: namespace, ID: id, Move: Leave, Why: "it has workflows, but no pod", Workflows: true})
		case apps[at].Workflows:
		case apps[at].Move == Leave:
			apps[at].Unsure = true
		default:
			apps[at].Move, apps[at].Why, apps[at].Unsure = Stop, "it has workflows, but no worker", true
		}
	}
	return apps
}

func (m *Migration) checkApp(app App, f *Findings) {
	app.versions.check(app.String(), f)
	_, warnings := inject.Read(app.annotations)
	for _, warning := range warnings {
		f.warn("app %s: %s", app, warning)
	}
	if err := inject.CheckAppID(app.ID); err != nil {
		f.problem("app %s: %v", app, err)
	}
	if m.record.Scope == "" && (app.Namespace == m.Namespace || app.Namespace == metav1.NamespaceSystem) {
		f.problem("app %s: the new injector gives pods in this namespace no sidecar; move the app to another one", app)
	}
	if app.blocked {
		f.problem("app %s cannot be moved: %s. Change that, or end the app first", app, app.Why)
	}
}
