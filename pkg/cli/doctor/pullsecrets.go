package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/panics"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// concurrentReads limits the Secrets that are read at the same time.
const concurrentReads = 16

// checkPullSecrets looks for pull Secrets that pods name, but cannot use. Such pods run as long as their node has the
// image, so nothing else shows the mistake until one moves.
func checkPullSecrets(ctx context.Context, s *snapshot) ([]Finding, error) {
	users, err := s.pullSecretUsers(ctx)
	if err != nil {
		return nil, err
	}
	names := slices.SortedFunc(maps.Keys(users), func(a, b types.NamespacedName) int { return cmp.Compare(a.String(), b.String()) })
	kinds, errs := make([]corev1.SecretType, len(names)), make([]error, len(names))
	var group panics.Group
	group.SetLimit(concurrentReads)
	for i, name := range names {
		group.Go(func() error {
			secret, err := s.Client.Clientset.CoreV1().Secrets(name.Namespace).Get(ctx, name.Name, metav1.GetOptions{})
			if errs[i] = err; err == nil {
				kinds[i] = secret.Type
			}
			return nil
		})
	}
	_ = group.Wait() // none fails

	const effect = "a pod whose registry needs this Secret cannot start on a node that lacks its image"
	var found []Finding
	var unread []string
	for i, name := range names {
		create := fmt.Sprintf("kubectl create secret docker-registry %s -n %s --docker-server REGISTRY --docker-username USER --docker-password TOKEN", name.Name, name.Namespace)
		switch who := few(slices.Collect(maps.Keys(users[name]))); {
		case forbidden(errs[i]):
			unread = append(unread, name.String())
		case apierrors.IsNotFound(errs[i]):
			found = append(found, warn("the pull Secret %s does not exist; it is named for %s", name, who).WithEffect(effect).WithFix("%s", create))
		case errs[i] != nil:
			return found, fmt.Errorf("read the Secret %s: %w", name, errs[i])
		case kinds[i] != corev1.SecretTypeDockerConfigJson && kinds[i] != corev1.SecretTypeDockercfg:
			found = append(found, warn("the pull Secret %s has the type %s, which Kubernetes ignores for pulls; it is named for %s", name, kinds[i], who).
				WithEffect(effect).WithFix("delete it, and then: %s", create))
		}
	}
	if len(unread) > 0 {
		found = append(found, unchecked("pull-secrets", info("not checked, because you may not read them: the pull Secrets %s", few(unread))).WithFix(askAdministrator))
	}
	if len(found) == 0 {
		found = append(found, okay("no pull Secret is missing; pods name %s", quantity.Count(len(names), "Secret")))
	}
	return found, nil
}

// pullSecretUsers returns the pull Secrets of today's pods and of the next ones, each with the set of those who name it.
func (s *snapshot) pullSecretUsers(ctx context.Context) (map[types.NamespacedName]map[string]bool, error) {
	users := make(map[types.NamespacedName]map[string]bool)
	add := func(user, namespace string, secrets []corev1.LocalObjectReference) {
		for _, secret := range secrets {
			if secret.Name == "" { // charts render this, and the kubelet ignores it
				continue
			}
			name := types.NamespacedName{Namespace: namespace, Name: secret.Name}
			if users[name] == nil {
				users[name] = make(map[string]bool)
			}
			users[name][user] = true
		}
	}
	controlPlane, err := labels.Parse(installation.ControlPlaneSelector)
	if err != nil {
		return nil, err
	}
	for i := range s.pods {
		switch pod := &s.pods[i]; {
		case !kubernetes.PodActive(pod):
		case inject.Enabled(pod.Annotations):
			add(appLabel(pod), pod.Namespace, pod.Spec.ImagePullSecrets)
		case pod.Namespace == s.namespace && controlPlane.Matches(labels.Set(pod.Labels)):
			add("the control plane", pod.Namespace, pod.Spec.ImagePullSecrets)
		}
	}
	workloads, err := s.appWorkloads()
	if err != nil {
		return nil, err
	}
	var accounts []corev1.ServiceAccount
	if list, err := s.Client.Clientset.CoreV1().ServiceAccounts(s.apps).List(ctx, metav1.ListOptions{}); err == nil {
		accounts = list.Items
	} else if !forbidden(err) {
		return nil, fmt.Errorf("list service accounts: %w", err)
	}
	ofSidecars := s.sidecarPullSecrets()
	for _, w := range workloads {
		secrets := slices.Clone(w.PullSecrets(accounts))
		if !inject.HasSidecar(w.Pod) && w.Pod.Namespace != s.namespace && w.Pod.Namespace != metav1.NamespaceSystem {
			secrets = append(secrets, ofSidecars...)
		}
		if len(secrets) == 0 {
			continue
		}
		isSynced, _ := trial.SyncedSecrets(ctx, s.Client, w.Pod) // with an error, none is known to be missing
		add(appLabel(w.Pod), w.Pod.Namespace, slices.DeleteFunc(secrets, func(secret corev1.LocalObjectReference) bool { return isSynced(secret.Name) }))
	}
	return users, nil
}

func appLabel(pod *corev1.Pod) string {
	return "the app " + cmp.Or(inject.AppID(pod.Annotations), "without an ID")
}

// sidecarPullSecrets returns those that the injector adds to a new pod, or none if the user may not see the injector.
func (s *snapshot) sidecarPullSecrets() (secrets []corev1.LocalObjectReference) {
	for _, pod := range s.podsOf(injector) {
		env := make(map[string]string)
		if c := containerOf(pod, injector); c != nil {
			for _, v := range c.Env {
				env[v.Name] = v.Value
			}
		}
		settings, _ := inject.SettingsFromEnv(func(name string) string { return env[name] }) // with an error, the injector does not run
		for _, name := range settings.ImagePullSecrets {
			secrets = append(secrets, corev1.LocalObjectReference{Name: name})
		}
	}
	return secrets
}
