package release

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// pullSecret has the user's logins to private registries, in the project's namespace and in that of the control plane.
const pullSecret = "dapr-registry"

// auths has logins by registry, as in Docker's configuration.
type auths map[string]authn.AuthConfig

type dockerConfig struct {
	Auths auths `json:"auths"`
}

// providePullSecret lets the nodes pull private images with the user's logins, unless the values name other Secrets. It
// returns the value of imagePullSecrets.
func (d *Deployment) providePullSecret(ctx context.Context, given, images []string) ([]string, error) {
	if len(given) > 0 {
		return given, nil
	}
	stored, err := d.storedLogins(ctx, d.Namespace)
	if err != nil {
		return nil, err
	}
	logins, err := d.loginsFor(ctx, stored, slices.Compact(slices.Sorted(slices.Values(images)))...)
	if err != nil {
		return nil, err
	}
	if err := d.storeLogins(ctx, d.Namespace, logins); err != nil {
		return nil, err
	}
	d.refreshControlPlane(ctx, logins)
	if len(logins) == 0 && len(stored) == 0 {
		return nil, nil
	}
	return []string{pullSecret}, nil
}

// pullSecrets is providePullSecret for a dry run.
func (d *Deployment) pullSecrets(ctx context.Context, given []string) []string {
	if stored, _ := d.storedLogins(ctx, d.Namespace); len(stored) > 0 && len(given) == 0 { // a deployment reports the error
		return []string{pullSecret}
	}
	return given
}

// refreshControlPlane replaces the logins that the control plane has from an earlier deployment, because they may expire.
// The user may lack the permission, and the project does not depend on it.
func (d *Deployment) refreshControlPlane(ctx context.Context, logins auths) {
	if len(logins) == 0 {
		return
	}
	namespaces, _ := installation.Running(ctx, d.Cluster.Clientset, d.Namespace)
	for _, namespace := range namespaces {
		stored, _ := d.storedLogins(ctx, namespace)
		known := maps.Clone(logins)
		maps.DeleteFunc(known, func(registry string, _ authn.AuthConfig) bool { return stored[registry] == authn.AuthConfig{} })
		if err := d.storeLogins(ctx, namespace, known); err != nil {
			d.UI.Warning("The control plane keeps its old login to the registry: %v", err)
		}
	}
}

// loginsFor returns the user's logins for those images that need one. It asks once for each registry that is not in stored.
func (d *Deployment) loginsFor(ctx context.Context, stored auths, images ...string) (auths, error) {
	logins := auths{}
	if !d.StoreLogins {
		return logins, nil
	}
	for _, text := range images {
		ref, err := name.ParseReference(text, d.Builder.Options()...)
		if err != nil {
			return nil, fmt.Errorf("the image %q: %w", text, err)
		}
		registry := ref.Context().RegistryStr()
		login := d.Builder.Client().Login(ctx, ref.Context())
		if login == nil || !d.Builder.Client().IsPrivate(ctx, ref) {
			continue
		}
		_, isAllowed := stored[registry]
		if !isAllowed {
			if isAllowed, err = d.askForLogin(registry); err != nil {
				return nil, err
			}
		}
		if isAllowed {
			logins[registry] = *login
		}
	}
	return logins, nil
}

func (d *Deployment) askForLogin(registry string) (yes bool, err error) {
	yes, isAnswered := d.loginAnswers[registry]
	if isAnswered {
		return yes, nil
	}
	yes, err = d.UI.Confirm(fmt.Sprintf("The registry %s is private. Store your login in the cluster's Secret %s, unless the nodes have their own?", registry, pullSecret))
	if d.loginAnswers == nil {
		d.loginAnswers = make(map[string]bool)
	}
	d.loginAnswers[registry] = yes
	return yes, err
}

func (d *Deployment) storedLogins(ctx context.Context, namespace string) (auths, error) {
	secret, err := d.secret(ctx, namespace, pullSecret)
	if secret == nil {
		return auths{}, err
	}
	config := dockerConfig{Auths: auths{}}
	if err := json.Unmarshal(secret.Data[corev1.DockerConfigJsonKey], &config); err != nil {
		return nil, fmt.Errorf("the Secret %s in the namespace %s has no logins: delete it, or name another with --set imagePullSecrets={NAME}", pullSecret, namespace)
	}
	return config.Auths, nil
}

// storeLogins adds logins to those of a namespace. Several projects may share the Secret, so none of them owns it.
func (d *Deployment) storeLogins(ctx context.Context, namespace string, logins auths) error {
	if len(logins) == 0 {
		return nil
	}
	all, err := d.storedLogins(ctx, namespace)
	if err != nil {
		return err
	}
	maps.Copy(all, logins)
	text, err := json.Marshal(dockerConfig{all})
	if err != nil {
		return err
	}
	secret := &corev1.Secret{Type: corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{corev1.DockerConfigJsonKey: text}}
	secret.Namespace = namespace
	secret.Name = pullSecret
	secret.Labels = map[string]string{podapi.ManagedByLabel: kubernetes.FieldManager}
	return d.putSecret(ctx, secret)
}
