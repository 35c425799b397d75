package clusterbackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/dapr/kit/crypto/pem"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

func (c Cluster) readAuthority(ctx context.Context) (*corev1.Secret, error) {
	secret, err := c.API.CoreV1().Secrets(c.Namespace).Get(ctx, installation.TrustBundle, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the Secret %s: %w", installation.TrustBundle, err)
	}
	return secret, nil
}

// savedAuthority leaves out the certificates from the chart's values, which a renewal may have replaced.
func savedAuthority(live *corev1.Secret) corev1.Secret {
	saved := corev1.Secret{Data: maps.Clone(live.Data)}
	maps.DeleteFunc(saved.Data, func(key string, _ []byte) bool { return strings.HasPrefix(key, "values-") })
	for key, value := range live.Annotations {
		if strings.HasPrefix(key, "dapr.io/") && key != recordAnnotation {
			metav1.SetMetaDataAnnotation(&saved.ObjectMeta, key, value)
		}
	}
	return saved
}

// restoredAuthority returns the Secret for a new installation.
func (h *Header) restoredAuthority() *corev1.Secret {
	secret := h.Authority.DeepCopy()
	secret.Name = installation.TrustBundle
	// Otherwise the chart copies the keys into its manifest, and a rollback would undo a renewal.
	metav1.SetMetaDataAnnotation(&secret.ObjectMeta, "dapr.io/ca-source", "sentry")
	return secret
}

// keys returns the names of the bundle's parts in the Secret.
func (h *Header) keys() (anchors, issuer, key string) {
	chosen := func(part string) string { return h.Values.Text("global", "issuerFilenames", part) }
	return cmp.Or(chosen("ca"), authority.AnchorsKey), cmp.Or(chosen("cert"), authority.IssuerKey), cmp.Or(chosen("key"), authority.SecretKey)
}

func (h *Header) bundle() authority.Bundle {
	anchors, issuer, key := h.keys()
	data := h.Authority.Data
	return authority.Bundle{Anchors: data[anchors], Issuer: data[issuer], Key: data[key]}
}

// authorityIdentity returns the Secret's data in a form that automatic renewals do not change, because sentry repeats them
// after a restore. That form has no certificates, but the public keys of the roots after a renewal.
func (h *Header) authorityIdentity() map[string][]byte {
	data := maps.Clone(h.Authority.Data)
	renewed, err := authority.Extend(h.bundle(), authority.Options{Now: h.Created})
	if err != nil || !h.bundle().Generated() {
		return data
	}
	anchors, issuer, _ := h.keys()
	delete(data, anchors)
	delete(data, issuer)
	roots, _ := pem.DecodePEMCertificates(renewed.Anchors) // Extend has encoded them.
	for _, root := range roots {
		data[anchors] = append(data[anchors], root.RawSubjectPublicKeyInfo...)
	}
	return data
}

// givenRoots is the value with the roots of an authority that replaces the backup's.
var givenRoots = []string{"dapr_sentry", "tls", "root", "certPEM"}

// keepRoots adds the backup's roots to those of a successor in the values, so that signed histories stay readable.
func (h *Header) keepRoots(v helm.Values) helm.Values {
	v = v.Clone()
	if given := v.Text(givenRoots...); given != "" {
		v.Put(strings.TrimSpace(given)+"\n"+string(h.bundle().Anchors), givenRoots...)
	}
	return v
}

// checkAuthority fails if sentry could not start with the backup's authority and these values.
func (h *Header) checkAuthority(v helm.Values, now time.Time) error {
	const successor = "pass a successor with --ca-root-certificate, --issuer-public-certificate and --issuer-private-key"
	_, err := authority.Parse(h.bundle(), now)
	autoRenew, _ := v.Lookup("dapr_sentry", "tls", "autoRenew")
	switch {
	case err == nil || v.Text(givenRoots...) != "":
		return nil
	case !errors.Is(err, authority.ErrExpired):
		return fmt.Errorf("the backup's certificate authority cannot sign: %w; %s", err, successor)
	case !h.bundle().Generated():
		return errors.New("your certificate authority in the backup has expired; " + successor)
	case autoRenew == any(false):
		return errors.New("the backup's certificate authority has expired; add --set dapr_sentry.tls.autoRenew=true, or " + successor)
	}
	return nil
}
