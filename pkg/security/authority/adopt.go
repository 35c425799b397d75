package authority

import (
	"fmt"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/pem"
)

// Adopt replaces the bundle old by given. Like Rotate it keeps the old roots,
// and cross-signs the new issuer if the old one may do so.
func Adopt(old, given Bundle, o Options) (Bundle, error) {
	a, err := Parse(old, o.Now)
	if err != nil {
		return Bundle{}, fmt.Errorf("the current bundle: %w", err)
	}
	next, err := Parse(given, o.Now)
	if err != nil {
		return Bundle{}, err
	}
	crossSigned, err := a.crossSign(next.chain[0], next.key, o)
	if err != nil {
		return Bundle{}, err
	}
	next.chain = append(next.chain, crossSigned...)
	return next.withRootsOf(old)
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
	if len(anchors) > maxRoots {
		return Bundle{}, fmt.Errorf("%s would have more than %d roots: remove the oldest from its end, and purge the workflows that are signed under them", AnchorsKey, maxRoots)
	}
	return encode(anchors, a.chain, a.key)
}
