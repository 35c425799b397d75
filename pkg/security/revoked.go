package security

import (
	"bytes"
	"crypto/x509"
	"net/url"
	"slices"
)

// This file recognizes revoked root certificates. A revoked root stays among the trust anchors, because signed
// histories need its key. It is a copy of the root that expires at the revocation, so every TLS client rejects it.

// RevocationRecordName is the file, or the key in the authority's Secret, that exists while a revocation is unfinished.
const RevocationRecordName = "revocation-v1.json"

// RevocationProbeName marks the handshake with which a revocation checks a process. It is the requested server name, and the DNS
// name in the client's certificate.
const RevocationProbeName = "revocation.dapr.invalid"

// MarkRevoked returns the URI among the alternative names of a revoked root.
func MarkRevoked() *url.URL { return &url.URL{Scheme: "urn", Opaque: "dapr:revoked:v1"} }

// IsRevoked reports whether the root has the MarkRevoked.
func IsRevoked(root *x509.Certificate) bool {
	return slices.ContainsFunc(root.URIs, func(u *url.URL) bool { return u.String() == MarkRevoked().String() })
}

// Replaced reports whether root is the original of a revoked root among the anchors.
func Replaced(root *x509.Certificate, anchors []*x509.Certificate) bool {
	return !IsRevoked(root) && slices.ContainsFunc(anchors, func(c *x509.Certificate) bool {
		return bytes.Equal(c.RawSubjectPublicKeyInfo, root.RawSubjectPublicKeyInfo) && IsRevoked(c)
	})
}

// WithoutOriginals returns the anchors that are not Replaced, so that merging two lists does not undo a revocation.
func WithoutOriginals(anchors []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(anchors), func(c *x509.Certificate) bool { return Replaced(c, anchors) })
}
