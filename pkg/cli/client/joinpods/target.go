// Package joinpods is the Kubernetes side of "dapr run --join": it finds the pods of an app, connects to their
// sidecars, and runs a holder for an app that is not deployed. It needs no rights outside the app's namespace.
package joinpods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// requestTimeout is the time limit for a step that asks the cluster.
const requestTimeout = 20 * time.Second

// Options choose the app. Only AppID is required.
type Options struct {
	// Namespace is the app's namespace. The default comes from the kubeconfig's context.
	Namespace string
	AppID     string
	// AppProtocol is the local app's protocol, or empty if it has no port. Config names a Configuration. Only a
	// holder uses them.
	AppProtocol, Config string
	// ServiceAccount runs a holder's pod, and gives it a cloud's workload identity. Empty means the default.
	ServiceAccount string
	// APIToken replaces the token in the pods' Secret.
	APIToken string
	// NewApp asks for a holder although the app id looks like a mistake.
	NewApp bool
	// Notify shows a sentence to the user.
	Notify func(string)
}

// Target implements join.Target.
type Target struct {
	Options
	access
	forwards

	mu sync.Mutex
	// optedIn is when the namespace has opted in.
	optedIn time.Time
	// prepared is set by the first Prepare, which decides for good whether the app is held or deployed.
	prepared, held bool
	// job is the holder's Job, and created says that this target has created it.
	job     types.UID
	created bool
	// told is the last sentence for Notify.
	told string
}

// New returns the target for an app. It sends no request.
func New(client *kubernetes.Client, o Options) *Target {
	o.Namespace = cmp.Or(o.Namespace, client.Namespace())
	a := access{client, o.Namespace}
	return &Target{Options: o, access: a, forwards: forwards{through: a}}
}

// Prepare implements join.Target.
func (t *Target) Prepare(ctx context.Context) (join.App, error) {
	t.mu.Lock()
	first, held := !t.prepared, t.held
	t.mu.Unlock()
	if first {
		// It waits for the login, and explains why a cluster cannot be reached.
		if _, err := t.client.ServerVersion(ctx); err != nil {
			return join.App{}, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if first {
		if err := t.require(ctx, listPods, watchPods, forwardPorts); err != nil {
			return join.App{}, err
		}
	}
	if err := t.checkOptIn(ctx); err != nil {
		return join.App{}, err
	}
	pods, err := t.pods(ctx)
	if err != nil {
		return join.App{}, err
	}
	if first {
		if held, err = t.undeployed(ctx, pods.Items); err != nil {
			return join.App{}, err
		}
		t.mu.Lock()
		t.prepared, t.held = true, held
		t.mu.Unlock()
	}
	app := join.App{Cluster: strings.TrimPrefix(t.client.String(), "the cluster "), Namespace: t.Namespace, Deployed: !held}
	if held {
		return app, t.hold(ctx, pods.Items)
	}
	pod, err := t.joinable(pods.Items)
	if err != nil {
		return app, err
	}
	if app.APIToken, err = t.apiToken(ctx, pod, t.APIToken); err != nil {
		return app, err
	}
	app.AppToken, err = t.token(ctx, pod, "APP_API_TOKEN")
	return app, err
}

func (t *Target) checkOptIn(ctx context.Context) error {
	optIn, err := t.core().ConfigMaps(t.Namespace).Get(ctx, joinapi.ConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return join.Permanent(printable.KeepLines(fmt.Errorf(`the namespace %[1]s does not allow joining; give another with --namespace, or opt in as its admin:
  kubectl create configmap %[2]s -n %[1]s
  %[3]s    # if the app is deployed`, t.Namespace, joinapi.ConfigMap, t.restartCommand())))
	}
	if err != nil {
		return t.failed(err, getConfigMaps)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.optedIn = optIn.CreationTimestamp.Time
	return nil
}

func (t *Target) restartCommand() string {
	return fmt.Sprintf("dapr restart -k -n %s %s", t.Namespace, t.AppID)
}

// undeployed reports whether the app needs a holder, or has one.
func (t *Target) undeployed(ctx context.Context, pods []corev1.Pod) (bool, error) {
	if slices.ContainsFunc(pods, isDeployed) {
		return false, nil
	}
	// The operator keeps this Service for a workload of any kind, also without pods.
	service, err := t.core().Services(t.Namespace).Get(ctx, serviceName(t.AppID), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return true, t.checkAppID(ctx)
	case err != nil:
		return false, t.failed(err, getServices)
	case service.Labels[joinapi.HolderLabel] != "":
		return true, nil
	}
	if owner := metav1.GetControllerOf(service); owner != nil {
		return false, fmt.Errorf("the app %s is deployed, but has no pod; start one: kubectl scale -n %s %s/%s --replicas=1",
			t.AppID, t.Namespace, strings.ToLower(owner.Kind), owner.Name)
	}
	return false, fmt.Errorf("the app %s has the Service %s in the namespace %s, but no pod; start a pod, or delete the Service", t.AppID, service.Name, t.Namespace)
}

// checkAppID returns an error if an app that is not deployed is probably another app or in another namespace.
func (t *Target) checkAppID(ctx context.Context) error {
	if err, invalid := errors.AsType[*inject.AppIDError](inject.CheckAppID(t.AppID)); invalid {
		return fmt.Errorf("the app id %q %s", err.ID, err.Fix)
	}
	if t.NewApp {
		return nil
	}
	const insist = "To join as an app that is not deployed, add --new-app"
	here, err := t.client.Apps(ctx, t.Namespace)
	if err != nil {
		return err
	}
	for _, app := range here {
		if app.ID != t.AppID && nearest.IsTypo(t.AppID, app.ID) {
			return fmt.Errorf("the namespace %s has no app %q; did you mean %q? %s", t.Namespace, t.AppID, app.ID, insist)
		}
	}
	everywhere, err := t.core().Pods("").List(ctx, t.selector())
	if err != nil {
		return nil //nolint:nilerr // the admin of a namespace may not see the others
	}
	if i := slices.IndexFunc(everywhere.Items, isDeployed); i >= 0 {
		return fmt.Errorf("the namespace %s has no app %q; did you mean --namespace %s? %s", t.Namespace, t.AppID, everywhere.Items[i].Namespace, insist)
	}
	return nil
}

// joinable returns a pod of a deployed app whose sidecar accepts sessions, or says why there is none.
func (t *Target) joinable(pods []corev1.Pod) (*corev1.Pod, error) {
	err := fmt.Errorf(`the app %s is deployed, but none of its sidecars runs; wait until a pod has started, or see "dapr doctor -k -n %s"`, t.AppID, t.Namespace)
	for i := range pods {
		if pod := &pods[i]; !isHolder(*pod) && sidecarRuns(pod) {
			if err = t.refusal(pod); err == nil {
				return pod, nil
			}
		}
	}
	return nil, err
}

// refusal returns why a pod cannot be joined, or nil.
func (t *Target) refusal(pod *corev1.Pod) error {
	t.mu.Lock()
	optedIn := t.optedIn
	t.mu.Unlock()
	switch config, _ := inject.Read(pod.Annotations); {
	case config.UnixDomainSocketPath != "":
		return fmt.Errorf("the sidecar of the pod %s listens on a unix socket, which a port forward cannot reach; remove the annotation %sunix-domain-socket-path", pod.Name, inject.Prefix)
	case kubernetes.SidecarVariable(pod, joinapi.Variable).Value != "":
		return nil
	case isHolder(*pod):
		return fmt.Errorf(`the control plane has not given the pod %s a sidecar for joining. It is too old, or its injector does not work: ask the cluster's admin for "dapr upgrade -k" or "dapr doctor -k"`, pod.Name)
	case pod.CreationTimestamp.After(optedIn):
		return fmt.Errorf(`the control plane has not turned joining on for the pod %s. It is probably too old: ask the cluster's admin for "dapr upgrade -k". Then replace the pods: %s`, pod.Name, t.restartCommand())
	}
	return fmt.Errorf("the pod %s started before the namespace %s opted in to joining; replace the pods: %s", pod.Name, t.Namespace, t.restartCommand())
}

// tell notifies the user, unless the sentence is the same as the last one.
func (t *Target) tell(sentence string) {
	t.mu.Lock()
	repeated := t.told == sentence
	t.told = sentence
	t.mu.Unlock()
	if !repeated && t.Notify != nil {
		t.Notify(sentence)
	}
}

// Close implements join.Target.
func (t *Target) Close(ctx context.Context) error {
	defer t.closeAll()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return t.release(ctx)
}
