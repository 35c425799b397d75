package release

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// addPasswords creates those that are missing, and never changes one.
func (d *Deployment) addPasswords(ctx context.Context) error {
	if len(d.plan.NewPasswords) == 0 {
		return nil
	}
	name := projectchart.PasswordsSecret(d.Name)
	data := make(map[string][]byte)
	maps.Copy(data, d.Facts.Cluster.Secrets[name].Data)
	for _, key := range d.plan.NewPasswords {
		data[key] = []byte(rand.Text())
	}
	return d.putOwnSecret(ctx, name, data)
}

// upload writes the Secrets of the plan, and remembers what they had.
func (d *Deployment) upload(ctx context.Context) error {
	d.replacedSecrets = make(map[string]map[string][]byte)
	for name, data := range d.plan.Uploads {
		d.replacedSecrets[name] = d.Facts.Cluster.Secrets[name].Data
		if err := d.putOwnSecret(ctx, name, data); err != nil {
			return err
		}
	}
	return nil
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
