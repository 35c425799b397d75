package authority

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/security"
)

// Revoke makes the roots of old expire at the given time in its successor b. They still verify what was signed earlier.
// The chain to them stays, so that a sidecar which restarts with the original roots reaches sentry and gets these ones.
// Revoke changes only Anchors, and leaves roots alone that are already revoked. It fails if b depends on a key of old.
func Revoke(b, old Bundle, at time.Time) (Bundle, error) {
	a, err := Parse(b, at)
	if err != nil {
		return Bundle{}, err
	}
	roots, _ := pem.DecodePEMCertificates(old.Anchors) // Unreadable certificates authenticate nothing.
	issuers, _ := pem.DecodePEMCertificates(old.Issuer)
	for _, c := range a.path {
		if hasKey(roots, c) || hasKey(issuers, c) {
			return Bundle{}, errors.New("the old key is trusted as long as its root is: use a root and an issuer that both have new keys")
		}
	}
	for i, root := range a.anchors {
		if !hasKey(roots, root) || security.IsRevoked(root) {
			continue
		}
		template := copyOf(root)
		template.NotAfter = earlier(root.NotAfter, at)
		template.URIs = []*url.URL{security.MarkRevoked()}
		// The root's private key is not stored. Any key can sign the copy, because a trust anchor's signature is not verified.
		if a.anchors[i], err = sign(template, &x509.Certificate{RawSubject: root.RawSubject}, root.PublicKey, a.key); err != nil {
			return Bundle{}, fmt.Errorf("revoke the root %q: %w", root.Subject, err)
		}
	}
	encoded, err := encode(a.anchors, nil, a.key)
	b.Anchors = encoded.Anchors
	return b, err
}
