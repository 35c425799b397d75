// Package signing makes changes of a workflow's stored history visible. It signs the events of each
// turn, the results of activities and children, and propagated histories with the sidecar's
// certificate, in Dapr's formats, and verifies them.
package signing

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/kit/crypto/spiffe/signer"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"google.golang.org/protobuf/types/known/timestamppb"
	"k8s.io/utils/lru"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Feature is the name in a Configuration's spec.features that turns signing on.
const Feature = "WorkflowHistorySigning"

// Errors of the verification.
var (
	// ErrTampered says that something signed was changed, or that its signature is missing. The
	// instance cannot go on.
	ErrTampered = errors.New("signature verification failed")
	// ErrSetup says that the sidecar's settings do not fit an instance, which may be whole. The
	// instance must be left as it is, so that it goes on with other settings.
	ErrSetup = errors.New("the history cannot be verified")
)

// Identity is the certificate of the sidecar and the roots that it trusts. *security.Provider is one.
type Identity interface {
	x509svid.Source
	Anchors() *security.Anchors
}

// Options configure a Signer. Metrics may be nil.
type Options struct {
	// Namespace may be empty, which is "default" in certificates.
	AppID, Namespace string
	// Identity is nil without mTLS.
	Identity Identity
	Log      *slog.Logger
	Metrics  *telemetry.Metrics
}

// Signer signs and verifies for one app, while the Configuration has the Feature. It is safe for
// concurrent use. A nil *Signer is one that is off.
type Signer struct {
	o         Options
	namespace string
	wanted    atomic.Bool
	verifier  *signer.Signer
	trusted   *lru.Cache // of trustedChain, by the bytes of the chain
	metrics   metrics

	warnSent, warnReceived sync.Once
}

var _ block.Applier = (*Signer)(nil)

// New returns a Signer that is off until Apply finds the Feature.
func New(o Options) *Signer {
	s := &Signer{o: o, namespace: o.Namespace, trusted: lru.New(trustedChains), metrics: newMetrics(o.Metrics, o.Namespace)}
	if s.namespace == "" {
		s.namespace = "default"
	}
	if o.Identity != nil {
		s.verifier = signer.New(nil, roots{list: o.Identity.Anchors().Certificates})
	}
	return s
}

// Apply implements block.Applier.
func (s *Signer) Apply(_ context.Context, set *resource.Settings) error {
	s.wanted.Store(set.Configuration.FeatureEnabled(Feature))
	return nil
}

// Err returns why the Signer is off although the Configuration has the Feature, or nil. No workflow may run then,
// because its history would not be signed.
func (s *Signer) Err() error {
	if s == nil || s.Able() || !s.wanted.Load() {
		return nil
	}
	return errors.New("the " + Feature + " feature flag is enabled but mTLS is not configured: histories are signed with the " +
		"sidecar's certificate, so turn mTLS on, or remove the feature from the Configuration")
}

// Able reports whether the Signer can ever be on.
func (s *Signer) Able() bool { return s != nil && s.o.Identity != nil }

// On reports whether the Signer signs and verifies.
func (s *Signer) On() bool { return s.Able() && s.wanted.Load() }

// key is one certificate of the sidecar, so that a renewal cannot come between two steps of a signature.
type key struct{ svid *x509svid.SVID }

func (k key) GetX509SVID() (*x509svid.SVID, error) { return k.svid, nil }

func (k key) signer() *signer.Signer { return signer.New(k, nil) }

// key returns the current certificate. Certificates follow the real time, whatever clock workflows have.
func (s *Signer) key() (key, error) {
	svid, err := s.o.Identity.GetX509SVID()
	if err != nil {
		return key{}, err
	}
	if _, until := validity(svid.Certificates); time.Now().After(until) {
		return key{}, fmt.Errorf("the sidecar's certificate expired at %s, and the certificate authority has not renewed it", until.Format(time.RFC3339))
	}
	return key{svid}, nil
}

// date moves the time of an event into the life of the certificate, and reports whether it had to.
// A signature is valid only if its certificate was so at the time of its last event, and an event may
// have waited since before the certificate was issued.
func (k key) date(e *protos.HistoryEvent) bool {
	from, until := validity(k.svid.Certificates)
	at := e.GetTimestamp().AsTime()
	switch {
	case at.Before(from):
		e.Timestamp = timestamppb.New(from)
	case at.After(until):
		e.Timestamp = timestamppb.New(until)
	default:
		return false
	}
	return true
}

// validity returns the time in which a chain is valid. It ends when the leaf expires, because a chain may
// also have cross-signed issuers that expire sooner and are not needed.
func validity(chain []*x509.Certificate) (from, until time.Time) {
	for _, c := range chain {
		if c.NotBefore.After(from) {
			from = c.NotBefore
		}
	}
	return from, chain[0].NotAfter
}
