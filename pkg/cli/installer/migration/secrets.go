package migration

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// builtinSecretStore is the store of the components that name none.
const builtinSecretStore = "kubernetes"

// checkSecrets reports the references of the apps' components to Secrets and keys that do not exist. Dapr opens such a
// component without the setting, and this sidecar does so only for a client's password.
func checkSecrets(ctx context.Context, cluster kubernetes.Interface, resources []resource.Resource, apps []App, f *Findings) {
	for _, c := range resource.Select[*resource.Component](resources) {
		loads := func(a App) bool { return a.Namespace == c.Namespace() && c.InScope(a.ID) }
		if c.SecretStore(builtinSecretStore) != builtinSecretStore || !slices.ContainsFunc(apps, loads) {
			continue
		}
		for _, item := range c.Spec.Metadata {
			if item.SecretKeyRef != nil && item.Value == nil && item.EnvRef == "" {
				secret, err := cluster.CoreV1().Secrets(c.Namespace()).Get(ctx, item.SecretKeyRef.Name, metav1.GetOptions{})
				f.reference(c, item, secret, err)
			}
		}
	}
}

// reference adds what is wrong with the reference of one setting. secret and err are the result of reading its Secret.
func (f *Findings) reference(c *resource.Component, item resource.NameValuePair, secret *corev1.Secret, err error) {
	subject := fmt.Sprintf("Component %s/%s: %s refers to the Secret %q", c.Namespace(), c.Name(), item.Name, item.SecretKeyRef.Name)
	key := cmp.Or(item.SecretKeyRef.Key, item.SecretKeyRef.Name)
	closed := f.problem
	if c.Spec.IgnoreErrors {
		closed = f.warn
	}
	switch {
	case apierrors.IsNotFound(err) && catalog.IsClientPassword(c, item.Name):
		f.warn("%s, which does not exist, so the component connects without a password; create the Secret, or remove the setting", subject)
	case apierrors.IsNotFound(err):
		closed("%s, which does not exist, so the component would stay closed; create the Secret, or remove the setting", subject)
	case err != nil:
		f.warn("%s, which was not checked: %v", subject, err)
	default:
		if _, found := secret.Data[key]; !found {
			closed("%s, which has no key %q, so the component would stay closed; add the key, or remove the setting", subject, key)
		}
	}
}
