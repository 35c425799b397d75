package kubernetes

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const (
	// SystemConfiguration is the name of the control plane's own Configuration.
	SystemConfiguration = "daprsystem"
	trustBundle         = installation.TrustBundle
	// convertedCRD is the definition whose objects the operator converts.
	convertedCRD = "subscriptions.dapr.io"
)

// MTLS holds the mTLS settings of the control plane's Configuration.
type MTLS struct {
	// Namespace is the control plane's namespace.
	Namespace   string
	Enabled     bool
	TrustDomain string
	ClockSkew   time.Duration
	// WorkloadTTL is the lifetime of the sidecars' certificates.
	WorkloadTTL time.Duration
}

// MTLS reads the control plane's Configuration.
func (c *Client) MTLS(ctx context.Context) (MTLS, error) {
	system, err := c.systemConfiguration(ctx)
	if err != nil {
		return MTLS{}, err
	}
	m := MTLS{Namespace: system.Namespace, Enabled: true}
	if enabled, found, _ := unstructured.NestedBool(system.Spec, "mtls", "enabled"); found {
		m.Enabled = enabled
	}
	m.TrustDomain, _, _ = unstructured.NestedString(system.Spec, "mtls", "controlPlaneTrustDomain")
	if m.TrustDomain == "" {
		m.TrustDomain = "cluster.local"
	}
	m.WorkloadTTL = defaults.WorkloadCertTTL
	for field, into := range map[string]*time.Duration{"allowedClockSkew": &m.ClockSkew, "workloadCertTTL": &m.WorkloadTTL} {
		text, _, _ := unstructured.NestedString(system.Spec, "mtls", field)
		if text == "" {
			continue
		}
		if *into, err = schedule.ParseDuration(text); err != nil {
			return MTLS{}, fmt.Errorf("the Configuration %s: spec.mtls.%s: %w", SystemConfiguration, field, err)
		}
	}
	return m, nil
}

// systemConfiguration returns the control plane's own Configuration.
func (c *Client) systemConfiguration(ctx context.Context) (Resource, error) {
	all, err := c.Resources(ctx, Configurations, "")
	if err != nil {
		return Resource{}, err
	}
	all = slices.DeleteFunc(all, func(r Resource) bool { return r.Name != SystemConfiguration })
	switch len(all) {
	case 0:
		return Resource{}, fmt.Errorf("%s has no Configuration %q; check with \"dapr status -k\" that the control plane is installed", c, SystemConfiguration)
	case 1:
		return all[0], nil
	}
	// Whoever may write to a namespace can create a Configuration with this name there. Only
	// administrators can change a definition, which names the control plane's namespace.
	var crd *unstructured.Unstructured
	err = c.request(ctx, "read the definition "+convertedCRD, func(ctx context.Context) (err error) {
		crd, err = c.Dynamic.Resource(crdResource).Get(ctx, convertedCRD, metav1.GetOptions{})
		return err
	})
	if err != nil {
		return Resource{}, fmt.Errorf("several namespaces have a Configuration %q, and the one of the control plane is unknown: %w", SystemConfiguration, err)
	}
	namespace, _, _ := unstructured.NestedString(crd.Object, "spec", "conversion", "webhook", "clientConfig", "service", "namespace")
	at := slices.IndexFunc(all, func(r Resource) bool { return r.Namespace == namespace })
	if at < 0 {
		return Resource{}, fmt.Errorf("several namespaces have a Configuration %q, but not %q, the one of the control plane", SystemConfiguration, namespace)
	}
	return all[at], nil
}

// TrustBundle is the certificate authority stored in the cluster.
type TrustBundle struct {
	authority.Bundle
	secret *corev1.Secret
}

// TrustBundle reads the certificate authority of the control plane in a namespace.
func (c *Client) TrustBundle(ctx context.Context, namespace string) (*TrustBundle, error) {
	var secret *corev1.Secret
	err := c.request(ctx, "read the Secret "+trustBundle, func(ctx context.Context) (err error) {
		secret, err = c.Clientset.CoreV1().Secrets(namespace).Get(ctx, trustBundle, metav1.GetOptions{})
		return err
	})
	if err != nil {
		return nil, err
	}
	bundle := &TrustBundle{secret: secret, Bundle: authority.Bundle{
		Anchors: secret.Data[authority.AnchorsKey], Issuer: secret.Data[authority.IssuerKey], Key: secret.Data[authority.SecretKey],
	}}
	if part := bundle.Missing(); part != "" {
		return nil, fmt.Errorf("the Secret %s in the namespace %s has no %s yet: dapr-sentry writes it when it starts; check it with \"dapr status -k\"", trustBundle, namespace, part)
	}
	return bundle, nil
}

// Revoking reports whether a revocation of the previous key is unfinished.
func (b *TrustBundle) Revoking() bool {
	return b.secret != nil && len(b.secret.Data[security.RevocationRecordName]) > 0
}

// PublishedAnchors returns the root certificates published in the ConfigMap, in PEM.
func (c *Client) PublishedAnchors(ctx context.Context, namespace string) ([]byte, error) {
	var public *corev1.ConfigMap
	err := c.request(ctx, "read the ConfigMap "+trustBundle, func(ctx context.Context) (err error) {
		public, err = c.Clientset.CoreV1().ConfigMaps(namespace).Get(ctx, trustBundle, metav1.GetOptions{})
		return err
	})
	if err != nil {
		return nil, err
	}
	return []byte(public.Data[authority.AnchorsKey]), nil
}

// RootExpiry returns the expiry time of the newest root certificate.
func (b *TrustBundle) RootExpiry() (time.Time, error) {
	block, _ := pem.Decode(b.Anchors)
	if block == nil {
		return time.Time{}, fmt.Errorf("the Secret %s: %s is not in PEM", trustBundle, authority.AnchorsKey)
	}
	// The first root is the current one: a rotation puts it before the older ones.
	root, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}, fmt.Errorf("the Secret %s: %s: %w", trustBundle, authority.AnchorsKey, err)
	}
	return root.NotAfter, nil
}

// ReplaceTrust gives the control plane a new certificate authority, and waits until
// dapr-sentry uses it and has published its roots. It fails when somebody else has
// changed the Secret since old was read.
func (c *Client) ReplaceTrust(ctx context.Context, old *TrustBundle, next authority.Bundle) error {
	secret := old.secret.DeepCopy()
	secret.Data[authority.AnchorsKey], secret.Data[authority.IssuerKey], secret.Data[authority.SecretKey] = next.Anchors, next.Issuer, next.Key
	err := c.request(ctx, "write the Secret "+trustBundle, func(ctx context.Context) error {
		_, err := c.Clientset.CoreV1().Secrets(secret.Namespace).Update(ctx, secret, metav1.UpdateOptions{FieldManager: FieldManager})
		return err
	})
	if apierrors.IsConflict(err) {
		return errors.New("somebody else has just changed the certificate authority; check it, and try again")
	}
	if err != nil {
		return err
	}
	err = wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		public, err := c.Clientset.CoreV1().ConfigMaps(secret.Namespace).Get(ctx, trustBundle, metav1.GetOptions{})
		if err != nil {
			return false, err
		}
		return bytes.Equal([]byte(public.Data[authority.AnchorsKey]), next.Anchors), nil
	})
	if err != nil {
		return fmt.Errorf("wait until dapr-sentry uses the new certificates: %w; check it with \"dapr status -k\"", err)
	}
	return nil
}

// restartOrder lists the services that have a certificate.
var restartOrder = []struct{ kind, name string }{
	{"Deployment", "dapr-sentry"},
	{"Deployment", "dapr-sidecar-injector"},
	{"Deployment", "dapr-operator"},
	{"StatefulSet", "dapr-placement-server"},
	{"StatefulSet", Scheduler},
	{"Deployment", SchedulerBackup},
}

// Restart replaces the pods of the control plane, one service after the other. Services
// that are not installed are skipped.
func (c *Client) Restart(ctx context.Context, namespace string, now time.Time, watch Progress) error {
	annotation := map[string]string{"kubectl.kubernetes.io/restartedAt": now.UTC().Format(time.RFC3339)}
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"template": map[string]any{"metadata": map[string]any{"annotations": annotation}}}})
	if err != nil {
		return err
	}
	for _, service := range restartOrder {
		if service.name == Scheduler && c.keepsJobsInMemory(ctx, namespace) {
			continue // a restart would lose them, and the scheduler renews its certificate anyway
		}
		options := metav1.PatchOptions{FieldManager: FieldManager}
		var err error
		if service.kind == "StatefulSet" {
			_, err = c.Clientset.AppsV1().StatefulSets(namespace).Patch(ctx, service.name, types.StrategicMergePatchType, patch, options)
		} else {
			_, err = c.Clientset.AppsV1().Deployments(namespace).Patch(ctx, service.name, types.StrategicMergePatchType, patch, options)
		}
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("restart %s: %w", service.name, err)
		}
		if err := c.WaitReady(ctx, namespace, "app.kubernetes.io/name="+service.name, watch); err != nil {
			return err
		}
	}
	return nil
}

// ExpiryWarning returns a warning when the root certificate expires within 30 days;
// otherwise, or when the date cannot be read, it returns "".
func (c *Client) ExpiryWarning(ctx context.Context, now time.Time) string {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	m, err := c.MTLS(ctx)
	if err != nil || !m.Enabled {
		return ""
	}
	bundle, err := c.TrustBundle(ctx, m.Namespace)
	if err != nil {
		return ""
	}
	expires, err := bundle.RootExpiry()
	if err != nil || expires.Sub(now) >= authority.ExpiresSoon {
		return ""
	}
	at := expires.UTC().Format(time.RFC3339)
	if expires.Before(now) {
		return fmt.Sprintf("The root certificate of the cluster expired at %s: sidecars get no certificates. Renew it with \"dapr mtls renew-certificate -k --restart\", and restart the apps", at)
	}
	return fmt.Sprintf("The root certificate of the cluster expires in %d days, at %s. Renew it with \"dapr mtls renew-certificate -k\"", int(expires.Sub(now).Hours()/24), at)
}
