package kubernetes

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/pem"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

// TrustCheck finds sidecars that do not trust the certificates of a certificate authority.
//
// A sidecar starts with the root certificates in its environment, and gets the current ones
// with each renewal of its own certificate. The check assumes that a sidecar knows them
// only after half of a certificate's lifetime, when every sidecar has renewed.
type TrustCheck struct {
	// Learned is the time at which all sidecars know the current root certificates.
	Learned time.Time

	now     time.Time
	current []*x509.Certificate
	// chain is a certificate signed by the authority, with the intermediates.
	chain []*x509.Certificate
}

// NewTrustCheck returns a check for certificates signed by next. current is the certificate
// authority in use, which may be the same.
func NewTrustCheck(m MTLS, current, next authority.Bundle, now time.Time) (*TrustCheck, error) {
	roots, err := pem.DecodePEMCertificates(current.Anchors)
	if err != nil {
		return nil, fmt.Errorf("the root certificates in use: %w", err)
	}
	signer, err := authority.Parse(next, now)
	if err != nil {
		return nil, err
	}
	public, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	id := security.ID{TrustDomain: security.DefaultTrustDomain, Namespace: metav1.NamespaceDefault, AppID: "check"}
	chain, err := signer.Sign(authority.Request{ID: id, Public: public, Now: now, TTL: time.Minute})
	if err != nil {
		return nil, err
	}
	return &TrustCheck{
		Learned: roots[0].NotBefore.Add(m.ClockSkew + m.WorkloadTTL/2),
		now:     now, current: roots, chain: chain,
	}, nil
}

// Trusts reports whether the pod's sidecar trusts the certificates. It is true for pods
// without a sidecar.
func (t *TrustCheck) Trusts(pod *corev1.Pod) bool {
	container := sidecar(pod)
	if container == nil || !PodActive(pod) {
		return true
	}
	at := slices.IndexFunc(container.Env, func(e corev1.EnvVar) bool { return e.Name == "DAPR_TRUST_ANCHORS" })
	if at < 0 {
		return true
	}
	roots, err := pem.DecodePEMCertificates([]byte(container.Env[at].Value))
	if err != nil {
		return true // mutual TLS is off, or the sidecar does not run at all
	}
	// A sidecar that runs longer than its first roots are valid has learned newer ones.
	roots = slices.DeleteFunc(roots, func(c *x509.Certificate) bool { return c.NotAfter.Before(t.now) })
	if len(roots) == 0 || t.verify(roots) {
		return true
	}
	learned := t.now.After(t.Learned) && slices.ContainsFunc(roots, func(c *x509.Certificate) bool { return slices.ContainsFunc(t.current, c.Equal) })
	return learned && t.verify(t.current)
}

// TrustedUnder reports whether a process with these root certificates, in PEM, trusts the certificates.
func (t *TrustCheck) TrustedUnder(anchors []byte) bool {
	roots, err := pem.DecodePEMCertificates(anchors)
	return err == nil && t.verify(roots)
}

func (t *TrustCheck) verify(roots []*x509.Certificate) bool {
	trusted, between := x509.NewCertPool(), x509.NewCertPool()
	for _, c := range roots {
		trusted.AddCert(c)
	}
	for _, c := range t.chain[1:] {
		between.AddCert(c)
	}
	_, err := t.chain[0].Verify(x509.VerifyOptions{
		Roots: trusted, Intermediates: between, CurrentTime: t.now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err == nil
}

// Distrusting returns the pods in all namespaces whose sidecars do not trust the
// certificates, as NAMESPACE/NAME.
func (c *Client) Distrusting(ctx context.Context, check *TrustCheck) ([]string, error) {
	var pods *corev1.PodList
	err := c.request(ctx, "list pods with a sidecar", func(ctx context.Context) (err error) {
		pods, err = c.Clientset.CoreV1().Pods("").List(ctx, metav1.ListOptions{LabelSelector: inject.LabelInjected + "=true"})
		return err
	})
	if err != nil {
		return nil, err
	}
	var names []string
	for i := range pods.Items {
		if !check.Trusts(&pods.Items[i]) {
			names = append(names, pods.Items[i].Namespace+"/"+pods.Items[i].Name)
		}
	}
	return names, nil
}
