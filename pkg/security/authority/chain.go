package authority

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// An issuer's chain is linear: each certificate is signed by the next one, as Dapr's sentry and the AWS drivers require.
// It still leads to earlier roots, through bridges. A bridge has the name and the key of a root, and is signed by the
// previous issuer:
//
//	new issuer, bridge for the new root, old issuer
//
// A process that knows the new root stops before the bridge. One that only knows the old root follows the whole chain.

// maxOldRoots limits the old roots that a new issuer has a chain to, and with them the length of all chains.
const maxOldRoots = 4

func sameKey(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

func hasKey(certs []*x509.Certificate, of *x509.Certificate) bool {
	return slices.ContainsFunc(certs, func(c *x509.Certificate) bool { return sameKey(c, of) })
}

func signedBy(c, parent *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, parent.RawSubject) && c.CheckSignatureFrom(parent) == nil
}

// copyOf returns a template with the name, the validity and the usage of an authority's certificate.
func copyOf(c *x509.Certificate) *x509.Certificate {
	return &x509.Certificate{
		RawSubject: c.RawSubject, SubjectKeyId: c.SubjectKeyId, URIs: c.URIs,
		NotBefore: c.NotBefore, NotAfter: c.NotAfter,
		KeyUsage: c.KeyUsage, BasicConstraintsValid: true, IsCA: true,
	}
}

// crossSign returns a copy of another authority's certificate, signed by this issuer.
func (a *Authority) crossSign(c *x509.Certificate) (*x509.Certificate, error) {
	cross, err := sign(copyOf(c), a.chain[0], c.PublicKey, a.key)
	if err != nil {
		return nil, fmt.Errorf("cross-sign %q: %w", c.Subject, err)
	}
	return cross, nil
}

// paths returns the ways from a workload's certificate through the chain to the roots, shortest first. Each begins with
// a certificate of the issuer's key, and ends with a root.
func (a *Authority) paths(chain, roots []*x509.Certificate, now time.Time) ([][]*x509.Certificate, error) {
	probe, err := sign(&x509.Certificate{NotBefore: now, NotAfter: a.Expires()}, a.chain[0], a.key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	all, err := verify(probe, chain, roots, now)
	for i := range all {
		all[i] = all[i][1:]
	}
	return all, err
}

// verify returns the paths from a certificate to the roots, shortest first.
func verify(c *x509.Certificate, intermediates, roots []*x509.Certificate, now time.Time) ([][]*x509.Certificate, error) {
	all, err := c.Verify(x509.VerifyOptions{
		Roots: pool(roots), Intermediates: pool(intermediates), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	slices.SortStableFunc(all, func(a, b []*x509.Certificate) int { return len(a) - len(b) })
	return all, err
}

// splitRoot separates a path from its root. An issuer that is its own root is in both results.
func splitRoot(path []*x509.Certificate) (chain []*x509.Certificate, root *x509.Certificate) {
	last := len(path) - 1
	return slices.Clone(path[:max(last, 1)]), path[last]
}

func isLinear(chain []*x509.Certificate) bool {
	for i := range len(chain) - 1 {
		if !signedBy(chain[i], chain[i+1]) {
			return false
		}
	}
	return true
}

// linearize joins the paths to all valid roots with bridges. Earlier releases stored them as an unordered list.
func (a *Authority) linearize(now time.Time) ([]*x509.Certificate, error) {
	chain, last := splitRoot(a.path)
	for _, root := range a.anchors {
		if slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return signedBy(c, root) }) {
			continue
		}
		paths, err := a.paths(a.chain, []*x509.Certificate{root}, now)
		if err != nil {
			continue // This root only verifies signed histories.
		}
		bridge, err := a.crossSign(last)
		if err != nil {
			return nil, err
		}
		var more []*x509.Certificate
		more, last = splitRoot(paths[0])
		chain = append(append(chain, bridge), more...)
	}
	return chain, nil
}

// link returns a chain for the next issuer, which leads to its own root, and from there to the roots of this authority.
// path leads from the next issuer to its root.
func (a *Authority) link(path []*x509.Certificate) ([]*x509.Certificate, error) {
	chain, root := splitRoot(path)
	if own, _ := splitRoot(a.path); signedBy(a.chain[len(own)-1], root) {
		return append(chain, a.chain[len(own):]...), nil // The root stays, and so does its bridge.
	}
	bridge, err := a.crossSign(root)
	return append(append(chain, bridge), a.chain...), err
}

// trim cuts off the end of a chain that has expired, or that exceeds maxOldRoots.
func trim(chain, roots []*x509.Certificate, now time.Time) []*x509.Certificate {
	var bridges []int
	for i, c := range chain {
		if i > 0 && hasKey(roots, c) {
			bridges = append(bridges, i)
		}
	}
	for n, at := range slices.Backward(bridges) {
		expired := slices.ContainsFunc(chain[at:], func(c *x509.Certificate) bool { return now.After(c.NotAfter) })
		if n < maxOldRoots && !expired {
			break
		}
		chain = chain[:at]
	}
	return chain
}

// Portable returns the bundle with the chain that workloads get now, which is linear and has no expired end. It returns
// an invalid bundle unchanged.
func (b Bundle) Portable(now time.Time) Bundle {
	a, err := Parse(b, now)
	if err != nil {
		return b
	}
	if encoded, err := encode(nil, trim(a.chain, a.anchors, now), a.key); err == nil {
		b.Issuer = encoded.Issuer
	}
	return b
}
