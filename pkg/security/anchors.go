package security

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dapr/kit/crypto/pem"
	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// How often the file with the anchors is read, normally and while it is missing. Mounted
// ConfigMaps do not cause reliable file events, so the file is polled.
const (
	anchorsPoll        = 5 * time.Second
	anchorsPollMissing = 200 * time.Millisecond
)

// Anchors are the trusted root certificates. While one root replaces another, both are
// trusted. Anchors are safe for concurrent use.
type Anchors struct {
	file string

	mu      sync.Mutex
	given   []*x509.Certificate // from the environment or the file
	learned []*x509.Certificate // from the certificate authority
	current []*x509.Certificate
	changed chan struct{} // closed and replaced when current changes
}

// NewAnchors parses PEM certificates, such as those in a sidecar's environment variable
// DAPR_TRUST_ANCHORS. They are replaced by the anchors that the certificate authority sends,
// which may be newer.
func NewAnchors(data []byte) (*Anchors, error) {
	certs, err := parseAnchors(data)
	if err != nil {
		return nil, fmt.Errorf("trust anchors: %w", err)
	}
	a := &Anchors{changed: make(chan struct{})}
	a.set(&a.given, certs)
	return a, nil
}

// AnchorsFromFile returns the anchors in a PEM file. Run reads the file and waits until it
// exists.
func AnchorsFromFile(path string) *Anchors {
	return &Anchors{file: path, changed: make(chan struct{})}
}

func parseAnchors(data []byte) ([]*x509.Certificate, error) {
	if len(bytes.TrimSpace(data)) == 0 {
		return nil, errNoAnchors
	}
	certs, err := pem.DecodePEMCertificates(data)
	if err != nil {
		return nil, fmt.Errorf("parse PEM certificates: %w", err)
	}
	for _, c := range certs {
		if !c.IsCA {
			return nil, fmt.Errorf("the certificate of %q does not belong to a certificate authority", c.Subject)
		}
	}
	return certs, nil
}

var errNoAnchors = errors.New("no certificates")

// Run reloads the file until the context ends. If the file becomes invalid, the old anchors
// stay. Run returns at once if there is no file.
func (a *Anchors) Run(ctx context.Context, log *slog.Logger) error {
	if a.file == "" {
		return nil
	}
	logged := ""
	for {
		wait := anchorsPoll
		certs, err := a.read()
		switch {
		case err == nil:
			logged = ""
			a.set(&a.given, certs)
		case len(a.Certificates()) == 0:
			wait = anchorsPollMissing
			fallthrough
		default:
			if text := err.Error(); text != logged {
				log.Warn("reading the trust anchors failed; retrying: " + text)
				logged = text
			}
		}
		if !backoff.Sleep(ctx, wait) {
			return nil
		}
	}
}

func (a *Anchors) read() ([]*x509.Certificate, error) {
	data, err := textfile.Read(a.file)
	if err != nil {
		return nil, err
	}
	certs, err := parseAnchors(data)
	if err != nil {
		return nil, fmt.Errorf("file %s: %w", a.file, err)
	}
	return certs, nil
}

// learn stores the anchors that the certificate authority has sent. Anchors from a file stay
// trusted as well.
func (a *Anchors) learn(certs []*x509.Certificate) {
	if len(certs) > 0 {
		a.set(&a.learned, certs)
	}
}

func (a *Anchors) set(part *[]*x509.Certificate, certs []*x509.Certificate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	*part = certs
	var union []*x509.Certificate
	parts := [][]*x509.Certificate{a.given, a.learned}
	if a.file == "" && len(a.learned) > 0 {
		parts = parts[1:]
	}
	for _, c := range slices.Concat(parts...) {
		if !slices.ContainsFunc(union, c.Equal) {
			union = append(union, c)
		}
	}
	union = WithoutOriginals(union) // The file may lag behind the certificate authority, or the reverse.
	if slices.EqualFunc(union, a.current, (*x509.Certificate).Equal) {
		return
	}
	a.current = union
	close(a.changed)
	a.changed = make(chan struct{})
}

// Certificates returns the anchors. The caller must not change the slice.
func (a *Anchors) Certificates() []*x509.Certificate {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.current
}

// PEM returns the anchors as PEM certificates.
func (a *Anchors) PEM() []byte {
	var out []byte
	for _, c := range a.Certificates() {
		text, err := pem.EncodeX509(c)
		if err == nil { // encoding a parsed certificate does not fail
			out = append(out, text...)
		}
	}
	return out
}

// Changed returns a channel that is closed when the anchors change.
func (a *Anchors) Changed() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.changed
}

// wait blocks until there are anchors.
func (a *Anchors) wait(ctx context.Context) error {
	for {
		changed := a.Changed()
		if len(a.Certificates()) > 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// GetX509BundleForTrustDomain implements x509bundle.Source. All trust domains have the same
// anchors.
func (a *Anchors) GetX509BundleForTrustDomain(td spiffeid.TrustDomain) (*x509bundle.Bundle, error) {
	certs := a.Certificates()
	if len(certs) == 0 {
		return nil, errors.New("there are no trust anchors yet")
	}
	return x509bundle.FromX509Authorities(td, certs), nil
}

// checkExpiry returns an error if all roots have expired. A handshake would only report an unknown authority.
func (a *Anchors) checkExpiry() error {
	var last time.Time
	for _, root := range a.Certificates() {
		if root.NotAfter.After(last) {
			last = root.NotAfter
		}
	}
	if last.IsZero() || time.Now().Before(last) {
		return nil
	}
	return fmt.Errorf("the root certificates of this process expired at %s: start it with the authority's current ones; in Kubernetes, delete its pod",
		last.UTC().Format(time.RFC3339))
}
