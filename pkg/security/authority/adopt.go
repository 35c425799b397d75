package authority

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/security"
)

// Adopt replaces the bundle old by given, and keeps the old roots; see KeepRoots. If the old issuer may do so, it
// cross-signs the new root, so that processes that only know an old root trust the new issuer, also after several
// rotations in a row.
func Adopt(old, given Bundle, o Options) (Bundle, error) {
	a, err := Parse(old, o.Now)
	if err != nil {
		return Bundle{}, fmt.Errorf("the current bundle: %w", err)
	}
	next, err := Parse(given, o.Now)
	if err != nil {
		return Bundle{}, err
	}
	if next.chain, err = a.chainFor(next, o.Now); err != nil {
		return Bundle{}, err
	}
	next.chain = trim(next.chain, slices.Concat(next.anchors, a.anchors), o.Now)
	return next.withRootsOf(old)
}

// chainFor returns a chain of the next authority that this one's roots verify, or next's own chain if they allow none.
func (a *Authority) chainFor(next *Authority, now time.Time) ([]*x509.Certificate, error) {
	linked, err := a.link(next.path)
	if err != nil {
		return nil, err
	}
	if _, err := next.paths(linked, a.anchors, now); err == nil {
		return linked, nil
	}
	// A limit of the path length may leave room for the next issuer, but not for a bridge above it.
	own, root := splitRoot(next.path)
	bridge, err := next.crossSign(root)
	if err != nil {
		return nil, err
	}
	issuer, err := a.crossSign(own[0])
	if err != nil {
		return nil, err
	}
	linked = append(append(own, bridge, issuer), a.chain...)
	if _, err := next.paths(linked, a.anchors, now); err == nil {
		return linked, nil
	}
	return next.chain, nil
}

// KeepRoots replaces the bundle old, which may be expired or damaged, by next, which must be valid now. The old roots
// stay, because signed histories are verified for the time of their signatures. An expired root authenticates no
// connection.
func KeepRoots(old, next Bundle, now time.Time) (Bundle, error) {
	a, err := Parse(next, now)
	if err != nil {
		return Bundle{}, err
	}
	return a.withRootsOf(old)
}

// maxRoots keeps the roots well below the 128 KiB that Linux allows in an environment variable.
const maxRoots = 100

func (a *Authority) withRootsOf(old Bundle) (Bundle, error) {
	anchors := slices.Clone(a.anchors)
	roots, _ := pem.DecodePEMCertificates(old.Anchors) // unreadable roots verify nothing
	for _, c := range roots {
		if c.IsCA && !slices.ContainsFunc(anchors, c.Equal) {
			anchors = append(anchors, c)
		}
	}
	if _, root := splitRoot(a.path); security.Replaced(root, anchors) {
		return Bundle{}, fmt.Errorf("the root %q has been revoked: use one with a new key", root.Subject)
	}
	anchors = security.WithoutOriginals(anchors)
	if len(anchors) > maxRoots {
		return Bundle{}, fmt.Errorf("%s would have more than %d roots: remove the oldest from its end, and purge the workflows that are signed under them", AnchorsKey, maxRoots)
	}
	return encode(anchors, a.chain, a.key)
}
