package injector

import (
	"bytes"
	"encoding/pem"
	"slices"
	"time"

	kitpem "github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/security"
)

// foreignTime is how long the webhook configuration keeps trust anchors that this injector does not
// have.
const foreignTime = 10 * time.Minute

// foreignAnchors are the trust anchors in the webhook configuration that this injector does not have,
// and when it first saw them. While the root certificate is being renewed, another replica may have
// newer anchors. Without them the API server would reject that replica's certificate.
type foreignAnchors map[string]time.Time

// merge returns the anchors for the webhook configuration. The result does not depend on which replica
// calls it, so that replicas do not overwrite each other's changes.
func (f foreignAnchors) merge(own, current []byte, now time.Time) []byte {
	anchors := blocks(own)
	for _, anchor := range blocks(current) {
		if slices.ContainsFunc(anchors, func(a []byte) bool { return bytes.Equal(a, anchor) }) {
			delete(f, string(anchor))
			continue
		}
		first, known := f[string(anchor)]
		if !known {
			first, f[string(anchor)] = now, now
		}
		if now.Sub(first) < foreignTime {
			anchors = append(anchors, anchor)
		}
	}
	all, _ := kitpem.DecodePEMCertificates(bytes.Join(anchors, nil)) // Unreadable anchors revoke nothing.
	anchors = slices.DeleteFunc(anchors, func(anchor []byte) bool {
		root, err := kitpem.DecodePEMCertificates(anchor)
		return err == nil && security.Replaced(root[0], all)
	})
	slices.SortFunc(anchors, bytes.Compare)
	return bytes.Join(anchors, nil)
}

// blocks splits PEM text.
func blocks(text []byte) (all [][]byte) {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			return all
		}
		all = append(all, pem.EncodeToMemory(block))
	}
}
