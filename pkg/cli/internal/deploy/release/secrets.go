package release

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
)

// checkSecrets finds the Secrets that the release will lack.
func (d *Deployment) checkSecrets(ctx context.Context) error {
	if err := d.checkPasswords(ctx); err != nil {
		return err
	}
	if err := d.checkFiles(ctx); err != nil {
		return err
	}
	for _, appID := range slices.Sorted(maps.Keys(d.Project.SecretEnv)) {
		name := projectchart.EnvSecret(d.Name, appID)
		stored, err := d.secretData(ctx, name)
		if err != nil {
			return err
		}
		missing := slices.DeleteFunc(slices.Sorted(maps.Keys(d.Project.SecretEnv[appID])), func(variable string) bool { return stored[variable] != nil })
		if len(missing) > 0 && !d.UploadSecrets {
			d.UI.Warning("The app %s does not get %s from its envFile: add --upload-secrets, or put the cluster's own values into the Secret %s", appID, strings.Join(missing, ", "), name)
		}
	}
	return nil
}

// checkPasswords refuses to make new passwords for old data: PostgreSQL would keep the old one, and lock the sidecars out.
func (d *Deployment) checkPasswords(ctx context.Context) error {
	name := projectchart.PasswordsSecret(d.Name)
	passwords, err := d.secret(ctx, d.Namespace, name)
	if err != nil || passwords != nil || !d.given.Postgres.IsBundled() {
		return err
	}
	claims, err := d.claims(ctx)
	if err == nil && len(claims) > 0 {
		return fmt.Errorf("the volume %s has data, but the Secret %s with its password is gone: restore that Secret, or delete the data with \"dapr undeploy --delete-data\"", claims[0], name)
	}
	return err
}

func (d *Deployment) checkFiles(ctx context.Context) error {
	name := projectchart.FilesSecret(d.Name)
	stored, err := d.secretData(ctx, name)
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(d.Project.SecretFiles)) {
		file := d.Project.SecretFiles[key]
		isLocal := layout.Exists(file.Path)
		fix := fmt.Sprintf("add --upload-secrets, or put the cluster's own file into the Secret %s, as the key %s", name, key)
		switch {
		case stored[key] != nil, isLocal && d.UploadSecrets:
		case !file.Optional:
			return fmt.Errorf("the cluster lacks the secrets of %s, without which the sidecars do not start: %s", file.Path, fix)
		case file.HasSecrets():
			d.UI.Warning("The apps do not get the secrets of %s: %s", file.Path, fix)
		}
	}
	return nil
}

// writeSecrets creates the passwords once, and uploads the local secrets on request.
func (d *Deployment) writeSecrets(ctx context.Context) error {
	name := projectchart.PasswordsSecret(d.Name)
	passwords, err := d.secret(ctx, d.Namespace, name)
	hasServers := d.given.Postgres.IsBundled() || d.given.Redis.IsBundled()
	if err == nil && passwords == nil && hasServers {
		err = d.putOwnSecret(ctx, name, map[string][]byte{"postgres": []byte(rand.Text()), "redis": []byte(rand.Text())})
	}
	if err == nil && d.UploadSecrets {
		err = d.step("Uploading the local secrets", func() error { return d.upload(ctx) })
	}
	if err != nil {
		return err
	}
	return d.noteEnvRevisions(ctx)
}

func (d *Deployment) upload(ctx context.Context) error {
	files, err := d.Project.ReadSecretFiles()
	if err != nil {
		return err
	}
	if len(files) > 0 {
		all, err := d.secretData(ctx, projectchart.FilesSecret(d.Name)) // It may have files that this machine lacks.
		if err != nil {
			return err
		}
		maps.Copy(all, files)
		if err := d.uploadSecret(ctx, projectchart.FilesSecret(d.Name), all); err != nil {
			return err
		}
	}
	for appID, variables := range d.Project.SecretEnv {
		data := make(map[string][]byte)
		for name, value := range variables {
			data[name] = []byte(value)
		}
		if err := d.uploadSecret(ctx, projectchart.EnvSecret(d.Name, appID), data); err != nil {
			return err
		}
	}
	return nil
}

// uploadSecret writes a Secret, and remembers what it had.
func (d *Deployment) uploadSecret(ctx context.Context, name string, data map[string][]byte) error {
	old, err := d.secretData(ctx, name)
	if err != nil {
		return err
	}
	if d.replacedSecrets == nil {
		d.replacedSecrets = make(map[string]map[string][]byte)
	}
	d.replacedSecrets[name] = old
	return d.putOwnSecret(ctx, name, data)
}

// undoUpload gives the old pods their secrets back. Otherwise a value that crashes the new pods would also crash the old
// ones at their next restart.
func (d *Deployment) undoUpload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.Timeout)
	defer cancel()
	for name, data := range d.replacedSecrets {
		if err := d.putOwnSecret(ctx, name, data); err != nil {
			return fmt.Errorf("restore the former secrets: %w", err)
		}
	}
	return nil
}

// noteEnvRevisions restarts the apps whose variables or secrets have changed, because an app may read them only at its
// start. A checksum of them would reveal weak passwords.
func (d *Deployment) noteEnvRevisions(ctx context.Context) error {
	for appID := range d.given.Apps {
		var revisions []string
		for _, name := range []string{projectchart.EnvSecret(d.Name, appID), projectchart.FilesSecret(d.Name)} {
			secret, err := d.secret(ctx, d.Namespace, name)
			if err != nil {
				return err
			}
			if secret != nil {
				revisions = append(revisions, secret.ResourceVersion)
			}
		}
		if len(revisions) > 0 {
			d.Values.Put(strings.Join(revisions, "-"), "apps", appID, "envRevision")
		}
	}
	return nil
}

// secret returns nil if the Secret does not exist.
func (r *Release) secret(ctx context.Context, namespace, name string) (*corev1.Secret, error) {
	secret, err := r.Cluster.Clientset.CoreV1().Secrets(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil //nolint:nilnil // a missing Secret is not an error
	case err != nil:
		return nil, fmt.Errorf("read the Secret %s: %w", name, err)
	}
	return secret, nil
}

// secretData returns a copy of the data of a Secret, which need not exist.
func (r *Release) secretData(ctx context.Context, name string) (map[string][]byte, error) {
	data := make(map[string][]byte)
	secret, err := r.secret(ctx, r.Namespace, name)
	if secret != nil {
		maps.Copy(data, secret.Data)
	}
	return data, err
}

func (r *Release) putOwnSecret(ctx context.Context, name string, data map[string][]byte) error {
	return r.putSecret(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: r.Namespace, Name: name, Labels: r.ownLabels()}, Data: data})
}

// putSecret creates a Secret, or replaces its data if this program has created it.
func (r *Release) putSecret(ctx context.Context, secret *corev1.Secret) error {
	secrets := r.Cluster.Clientset.CoreV1().Secrets(secret.Namespace)
	old, err := r.secret(ctx, secret.Namespace, secret.Name)
	switch {
	case err != nil:
		return err
	case old == nil:
		_, err = secrets.Create(ctx, secret, metav1.CreateOptions{FieldManager: kubernetes.FieldManager})
	case maps.EqualFunc(old.Data, secret.Data, bytes.Equal):
	case !isOurs(old.Labels):
		return fmt.Errorf("the Secret %s in the namespace %s was not created by this command, so it stays as it is: change it yourself, or delete it", old.Name, old.Namespace)
	default:
		old.Data = secret.Data
		_, err = secrets.Update(ctx, old, metav1.UpdateOptions{FieldManager: kubernetes.FieldManager})
	}
	if err != nil {
		return fmt.Errorf("write the Secret %s: %w", secret.Name, err)
	}
	return nil
}

// claims returns the names of the servers' volume claims.
func (r *Release) claims(ctx context.Context) (names []string, err error) {
	selector := projectchart.ServerSelector(r.Name)
	list, err := r.Cluster.Clientset.CoreV1().PersistentVolumeClaims(r.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}
	for i := range list.Items {
		names = append(names, list.Items[i].Name)
	}
	return names, nil
}
