package kubernetes

import (
	"bytes"
	"context"
	"fmt"
	"maps"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// KeepTrust saves the certificate authority of the control plane. The returned function
// restores it, because a rollback would bring back the certificates of an earlier
// revision.
func (c *Client) KeepTrust(ctx context.Context, namespace string) (restore func(context.Context) error, err error) {
	secrets, configMaps := c.Clientset.CoreV1().Secrets(namespace), c.Clientset.CoreV1().ConfigMaps(namespace)
	secret, err := secrets.Get(ctx, trustBundle, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the Secret %s: %w", trustBundle, err)
	}
	public, err := configMaps.Get(ctx, trustBundle, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the ConfigMap %s: %w", trustBundle, err)
	}
	return func(ctx context.Context) error {
		now, err := secrets.Get(ctx, trustBundle, metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read the Secret %s: %w", trustBundle, err)
		}
		if maps.EqualFunc(now.Data, secret.Data, bytes.Equal) {
			return nil
		}
		now.Data = secret.Data
		if _, err := secrets.Update(ctx, now, metav1.UpdateOptions{FieldManager: FieldManager}); err != nil {
			return fmt.Errorf("put the certificate authority back: %w", err)
		}
		then, err := configMaps.Get(ctx, trustBundle, metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read the ConfigMap %s: %w", trustBundle, err)
		}
		then.Data = public.Data
		if _, err := configMaps.Update(ctx, then, metav1.UpdateOptions{FieldManager: FieldManager}); err != nil {
			return fmt.Errorf("put the certificate authority back: %w", err)
		}
		return nil
	}, nil
}

// AdoptTrust prepares an existing certificate authority in a namespace for a new Helm
// release with the given name: Helm refuses to install over objects that do not belong to
// the release. It reports whether there was a certificate authority.
func (c *Client) AdoptTrust(ctx context.Context, namespace, release string) (found bool, err error) {
	own := func(o metav1.Object) {
		labels, annotations := o.GetLabels(), o.GetAnnotations()
		if labels == nil {
			labels = make(map[string]string)
		}
		if annotations == nil {
			annotations = make(map[string]string)
		}
		labels[podapi.ManagedByLabel] = "Helm"
		annotations["meta.helm.sh/release-name"], annotations["meta.helm.sh/release-namespace"] = release, namespace
		o.SetLabels(labels)
		o.SetAnnotations(annotations)
	}
	update := metav1.UpdateOptions{FieldManager: FieldManager}
	secrets, configMaps := c.Clientset.CoreV1().Secrets(namespace), c.Clientset.CoreV1().ConfigMaps(namespace)
	secret, err := secrets.Get(ctx, trustBundle, metav1.GetOptions{})
	if err == nil {
		found = len(secret.Data) > 0
		own(secret)
		_, err = secrets.Update(ctx, secret, update)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return false, fmt.Errorf("adopt the Secret %s: %w", trustBundle, err)
	}
	public, err := configMaps.Get(ctx, trustBundle, metav1.GetOptions{})
	if err == nil {
		own(public)
		_, err = configMaps.Update(ctx, public, update)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return false, fmt.Errorf("adopt the ConfigMap %s: %w", trustBundle, err)
	}
	return found, nil
}

// DeleteTrust deletes the certificate authority in a namespace. Missing objects are not an
// error.
func (c *Client) DeleteTrust(ctx context.Context, namespace string) error {
	err := c.Clientset.CoreV1().Secrets(namespace).Delete(ctx, trustBundle, metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the Secret %s: %w", trustBundle, err)
	}
	err = c.Clientset.CoreV1().ConfigMaps(namespace).Delete(ctx, trustBundle, metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the ConfigMap %s: %w", trustBundle, err)
	}
	return nil
}
