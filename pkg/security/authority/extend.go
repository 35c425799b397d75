package authority

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/security"
)

// ExpiresSoon is the remaining lifetime at which users are warned of an authority's expiry.
const ExpiresSoon = 30 * 24 * time.Hour

// Generated reports whether New has created the issuer and its root, without Options.RootKey. It reads the
// issuer's names, which are the same in all releases, and survive an export.
func (b Bundle) Generated() bool {
	issuer, err := b.issuer()
	if err != nil || len(issuer.URIs) != 1 || path.Base(issuer.URIs[0].Path) != security.Sentry {
		return false
	}
	domain := issuer.URIs[0].Host
	return issuer.Subject.String() == subject(domain, issuerRole).String() && issuer.Issuer.String() == subject(domain, rootRole).String()
}

// Due reports whether it is time for Extend: the issuer has less than half of o.Lifetime left, and less than half of
// its own lifetime. That is early, because a pod restarts its sidecar with the roots from the pod's creation.
func (b Bundle) Due(o Options) bool {
	issuer, err := b.issuer()
	if err != nil {
		return false
	}
	lifetime := min(o.lifetime(), issuer.NotAfter.Sub(issuer.NotBefore))
	return issuer.NotAfter.Sub(o.Now) < lifetime/2
}

// Outdated reports whether the issuer has the default lifetime of earlier releases, which is a year plus the clock skew.
func (b Bundle) Outdated() bool {
	issuer, err := b.issuer()
	if err != nil || issuer.SerialNumber.Bit(chosenLifetimeBit) == 1 {
		return false
	}
	// An extension keeps the start of the validity, so the span can be longer.
	span := issuer.NotAfter.Sub(issuer.NotBefore)
	return span >= Lifetime && span < RootLifetime/2
}

func (b Bundle) issuer() (*x509.Certificate, error) {
	chain, err := pem.DecodePEMCertificates(b.Issuer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", IssuerKey, err)
	}
	return chain[0], nil
}

// Extend makes an authority valid until o.Now plus o.Lifetime, even if it has expired. It ignores the other options.
//
// The issuer keeps its key, its name and the start of its validity. The first extension adds a root, and later ones
// replace that root with one that has the same key. So the bundle does not grow, everything that was ever signed can be
// verified for the time of its signature, and copies of a bundle that are extended separately trust each other.
//
// The new Anchors also fit the old Issuer. A store that cannot write both at once must write Anchors first.
func Extend(old Bundle, o Options) (Bundle, error) {
	previous, err := old.issuer()
	if err != nil {
		return Bundle{}, err
	}
	a, err := Parse(old, earlier(o.Now, previous.NotAfter))
	if err != nil {
		return Bundle{}, err
	}
	rootKey, err := deriveRootKey(a.key)
	if err != nil {
		return Bundle{}, fmt.Errorf("root key: %w", err)
	}
	template := o.template(rootRole)
	template.RawSubject = previous.RawIssuer
	template.NotBefore = previous.NotBefore
	root, err := sign(template, nil, rootKey.Public(), rootKey)
	if err != nil {
		return Bundle{}, fmt.Errorf("root certificate: %w", err)
	}
	template.RawSubject = previous.RawSubject
	template.SubjectKeyId = previous.SubjectKeyId
	template.URIs = previous.URIs
	issuer, err := sign(template, root, previous.PublicKey, rootKey)
	if err != nil {
		return Bundle{}, fmt.Errorf("issuer certificate: %w", err)
	}

	chain, err := a.link([]*x509.Certificate{issuer, root})
	if err != nil {
		return Bundle{}, err
	}
	anchors := slices.DeleteFunc(a.anchors, func(c *x509.Certificate) bool { return sameKey(c, root) })
	anchors = slices.Insert(anchors, 0, root)
	// The chains to older roots stay for one more extension after their expiry, in case the clock is ahead.
	lastExtension := earlier(o.Now, previous.NotAfter.Add(-o.lifetime()))
	next, err := encode(anchors, trim(chain, anchors, lastExtension), a.key)
	next.Key = old.Key // in its original encoding
	return next, err
}

// deriveRootKey returns the key of the root that Extend adds. The key of the first root is not stored, and a random
// one would be missing from earlier backups.
func deriveRootKey(issuerKey crypto.Signer) (*ecdsa.PrivateKey, error) {
	secret, err := x509.MarshalPKCS8PrivateKey(issuerKey)
	if err != nil {
		return nil, err
	}
	raw, err := hkdf.Key(sha256.New, secret, nil, "dapr.io/root-key/v1", sha256.Size)
	if err != nil {
		return nil, err
	}
	return ecdsa.ParseRawPrivateKey(elliptic.P256(), raw)
}
