package doctor

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	renew       = "dapr mtls renew-certificate -k --restart"
	renewSentry = "kubectl rollout restart deployment/dapr-sentry -n %s"
)

// checkCertificates checks that the certificate authority is valid, and for how long.
func checkCertificates(ctx context.Context, s *snapshot) ([]Finding, error) {
	m, err := s.Client.MTLS(ctx)
	if err != nil {
		return nil, err
	}
	var found []Finding
	if !m.Enabled {
		found = append(found, info("mutual TLS is switched off").WithEffect("sidecars do not know who calls them").
			WithFix("dapr upgrade -k -n %s --runtime-version %s --set global.mtls.enabled=true", s.namespace, s.Version))
	}
	bundle, err := s.Client.TrustBundle(ctx, s.namespace)
	if err != nil {
		if forbidden(err) {
			return found, err
		}
		if apierrors.IsNotFound(err) {
			return append(found, problem("the Secret dapr-trust-bundle is missing").WithEffect("sidecars get no certificates").WithFix("%s", s.reinstall())), nil
		}
		return append(found, problem("%v", err).WithFix(renewSentry, s.namespace)), nil
	}
	if bundle.Revoking() {
		found = append(found, unfinishedRevocation("dapr mtls renew-certificate -k --revoke"))
	}
	roots, err := certificates(bundle.Anchors)
	if err != nil {
		return append(found, problem("the root certificates cannot be read: %v", err).WithFix(renew)), nil
	}
	chain, err := certificates(bundle.Issuer)
	if err != nil {
		return append(found, problem("the issuer certificate cannot be read: %v", err).WithFix(renew)), nil
	}
	// The current root is the first. Renewals keep older ones after it.
	found = append(found, s.daysLeft("root", roots[0]), s.daysLeft("issuer", chain[0]))
	if _, err := authority.Parse(bundle.Bundle, s.Now()); err != nil && s.Now().Before(chain[0].NotAfter) {
		found = append(found, problem("the certificate authority cannot sign: %v", err).WithFix(renew))
	}
	return found, nil
}

// daysLeft checks the validity of one certificate.
func (s *snapshot) daysLeft(what string, c *x509.Certificate) Finding {
	left := c.NotAfter.Sub(s.Now())
	days := int(left.Hours() / 24)
	switch {
	case left <= 0:
		return problem("the %s certificate expired at %s", what, date(c.NotAfter)).
			WithEffect("sidecars get no new certificates").WithFix("%s, and restart the apps", renew)
	case s.Now().Before(c.NotBefore):
		return problem("the %s certificate is not valid before %s", what, date(c.NotBefore)).WithFix("set the clocks, or: %s", renew)
	case left < authority.ExpiresSoon:
		return warn("the %s certificate expires in %s, at %s", what, quantity.Count(days, "day"), date(c.NotAfter)).WithFix("dapr mtls renew-certificate -k")
	}
	return okay("the %s certificate has %s left, until %s", what, quantity.Count(days, "day"), date(c.NotAfter))
}

func date(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// certificates parses PEM text with one or more certificates.
func certificates(text []byte) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("it has no certificate in PEM format")
	}
	return all, nil
}

// checkTrustBundle checks that sidecars get the root certificates of the certificate
// authority.
func checkTrustBundle(ctx context.Context, s *snapshot) ([]Finding, error) {
	bundle, err := s.Client.TrustBundle(ctx, s.namespace)
	if err != nil {
		if forbidden(err) {
			return nil, err
		}
		return nil, nil // checkCertificates reports it
	}
	public, err := s.Client.PublishedAnchors(ctx, s.namespace)
	switch {
	case forbidden(err):
		return nil, err
	case apierrors.IsNotFound(err):
		return []Finding{problem("the ConfigMap dapr-trust-bundle is missing").WithEffect("new pods do not learn the root certificates").WithFix("%s", s.reinstall())}, nil
	case err != nil:
		return []Finding{problem("%v", err).WithEffect("new sidecars do not know which certificates to trust").WithFix(renewSentry, s.namespace)}, nil
	case !bytes.Equal(bytes.TrimSpace(public), bytes.TrimSpace(bundle.Anchors)):
		return []Finding{problem("the ConfigMap dapr-trust-bundle has other root certificates than the Secret with the same name").
			WithEffect("new sidecars do not trust the certificates that are signed now").WithFix(renewSentry, s.namespace)}, nil
	}
	return []Finding{okay("the roots in the Secret and in the ConfigMap dapr-trust-bundle are the same")}, nil
}

// compareRoots reports whether two PEM texts have the same certificates, and whether
// they have at least one in common.
func compareRoots(a, b []byte) (same, some bool) {
	as, errA := certificates(a)
	bs, errB := certificates(b)
	if errA != nil || errB != nil {
		return false, false
	}
	in := func(c *x509.Certificate, all []*x509.Certificate) bool {
		for _, o := range all {
			if c.Equal(o) {
				return true
			}
		}
		return false
	}
	same = len(as) == len(bs)
	for _, c := range as {
		if in(c, bs) {
			some = true
		} else {
			same = false
		}
	}
	return same, some
}

// roots returns the root certificates of the cluster, or nil if the user may not read
// them.
func (s *snapshot) roots(ctx context.Context) []byte {
	if bundle, err := s.Client.TrustBundle(ctx, s.namespace); err == nil {
		return bundle.Anchors
	}
	if public, err := s.Client.PublishedAnchors(ctx, s.namespace); err == nil {
		return public
	}
	return nil
}
