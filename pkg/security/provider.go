package security

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Options configure a Provider. Token, JWTAudiences and Renewed are optional.
type Options struct {
	// ID is the identity to request. The certificate authority may choose another trust
	// domain; see Provider.ID.
	ID ID
	// Sentry and SentryAddress are the identity and the address of the certificate authority.
	Sentry        ID
	SentryAddress string
	// Anchors are the trusted root certificates. Run keeps them up to date.
	Anchors *Anchors
	Token   Token
	// JWTAudiences are the audiences to request JWTs for.
	JWTAudiences []string
	Log          *slog.Logger
	// Renewed, if set, is called after every request for a certificate, with nil after a
	// success. The provider has the new certificate by then.
	Renewed func(error)
}

// Provider holds the certificate of this process and renews it. It is safe for concurrent use.
type Provider struct {
	o       Options
	ready   chan struct{} // closed when there is a certificate
	refresh chan struct{} // holds a pending call of Refresh
	current atomic.Pointer[identity]
	now     func() time.Time // wallClock, except in tests
}

// identity is the last response of the certificate authority.
type identity struct {
	id      ID
	svid    *x509svid.SVID
	expires time.Time // when the certificate or the first JWT expires
	jwt     string
	jwts    map[string]string // by audience
}

// NewProvider returns a provider without a certificate. Run requests it.
func NewProvider(o Options) (*Provider, error) {
	if err := o.ID.Validate(); err != nil {
		return nil, fmt.Errorf("the identity of this process: %w", err)
	}
	if err := o.Sentry.Validate(); err != nil {
		return nil, fmt.Errorf("the identity of the certificate authority: %w", err)
	}
	if o.SentryAddress == "" {
		return nil, errors.New("the address of the certificate authority is missing: set --sentry-address")
	}
	return &Provider{o: o, ready: make(chan struct{}), refresh: make(chan struct{}, 1), now: wallClock}, nil
}

// How long to wait after failed requests: at first, and at most.
const (
	retryFirst = time.Second
	retryMost  = 10 * time.Second
)

// Run requests a certificate and renews it until the context ends. It returns an error only if
// the certificate authority rejects the first request. If it is unreachable, Run retries.
func (p *Provider) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return p.o.Anchors.Run(ctx, p.o.Log) })
	g.Go(func() error {
		if err := p.renewals(ctx); ctx.Err() == nil {
			return err
		}
		return nil
	})
	return g.Wait()
}

func (p *Provider) renewals(ctx context.Context) error {
	if err := p.o.Anchors.wait(ctx); err != nil {
		return err
	}
	retries := backoff.Doubling{First: retryFirst, Longest: retryMost, Jitter: true}
	for {
		err := p.renew(ctx)
		anchorsChanged := p.o.Anchors.Changed() // after renew, which may change the anchors itself
		wait := untilRenewal(p.current.Load())
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			retries.Reset()
		case p.current.Load() == nil && refused(err):
			return err
		default:
			p.o.Log.Error("requesting a certificate failed; retrying: " + err.Error())
			wait = retries.Next()
		}
		if err := p.pause(ctx, wait, anchorsChanged); err != nil {
			return err
		}
	}
}

// refreshDelay limits the rate of the requests that Refresh causes.
const refreshDelay = 250 * time.Millisecond

// Refresh makes Run request a certificate and the current anchors now. It does not block.
func (p *Provider) Refresh() {
	select {
	case p.refresh <- struct{}{}:
	default:
	}
}

// clockCheck is how often pause reads the wall clock.
const clockCheck = time.Minute

// pause waits until the time is over, or until shortly after Refresh or a change of the anchors. It reads the wall
// clock, because timers stop while a laptop sleeps, but certificates expire all the same.
func (p *Provider) pause(ctx context.Context, wait time.Duration, anchorsChanged <-chan struct{}) error {
	until := p.now().Add(wait)
	refresh := p.refresh
	for {
		left := until.Sub(p.now())
		if left <= 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(left, clockCheck)):
		case <-refresh:
			until = p.now().Add(min(left, refreshDelay))
			refresh, anchorsChanged = nil, nil
		case <-anchorsChanged:
			// The root certificate is being replaced, so request a certificate of the new one.
			// Wait a random time, because all sidecars do this now.
			until, anchorsChanged = p.now().Add(backoff.Jitter(min(left, 2*retryMost))), nil
		}
	}
}

// wallClock returns the time without the monotonic clock, which stops while a laptop sleeps.
func wallClock() time.Time { return time.Now().Round(0) }

func (p *Provider) renew(ctx context.Context) error {
	next, err := p.request(ctx)
	first := p.current.Load() == nil
	if err == nil {
		p.current.Store(next)
	}
	if p.o.Renewed != nil && ctx.Err() == nil {
		p.o.Renewed(err)
	}
	if err != nil {
		return err
	}
	p.o.Log.Info("received a certificate", "id", next.id.String(), "expires", next.svid.Certificates[0].NotAfter.Format(time.RFC3339))
	if first {
		close(p.ready)
	}
	return nil
}

// untilRenewal returns 40 to 50 percent of the remaining lifetime. The random part spreads the
// requests of sidecars that were started together.
func untilRenewal(i *identity) time.Duration {
	if i == nil {
		return 0
	}
	left := time.Until(i.expires)
	return time.Duration(float64(left) * (0.4 + 0.1*rand.Float64()))
}

// refused reports whether the same request would fail again.
func refused(err error) bool {
	switch status.Code(err) {
	case codes.PermissionDenied, codes.InvalidArgument, codes.Unauthenticated, codes.Unimplemented:
		return true
	}
	return false
}

// Ready returns a channel that is closed when there is a certificate.
func (p *Provider) Ready() <-chan struct{} { return p.ready }

// ID returns the identity in the certificate, or Options.ID while there is none.
func (p *Provider) ID() ID {
	if i := p.current.Load(); i != nil {
		return i.id
	}
	return p.o.ID
}

// Anchors returns the trusted root certificates.
func (p *Provider) Anchors() *Anchors { return p.o.Anchors }

// GetX509SVID implements x509svid.Source. It returns the current certificate.
func (p *Provider) GetX509SVID() (*x509svid.SVID, error) {
	if i := p.current.Load(); i != nil {
		return i.svid, nil
	}
	return nil, errors.New("there is no certificate yet: the certificate authority has not responded")
}

// JWT returns the JWT for an audience in Options.JWTAudiences, or the one for the trust domain
// if audience is empty. It returns false if the certificate authority issued none.
func (p *Provider) JWT(audience string) (token string, ok bool) {
	i := p.current.Load()
	if i == nil {
		return "", false
	}
	if token, ok = i.jwts[audience]; !ok && (audience == "" || audience == i.id.TrustDomain) {
		token = i.jwt
	}
	return token, token != ""
}

// certificates checks that the certificate is valid and has the requested identity.
func (p *Provider) certificates(chain []*x509.Certificate, anchors []*x509.Certificate) (ID, error) {
	spiffe, err := x509svid.IDFromCert(chain[0])
	if err != nil {
		return ID{}, err
	}
	id, err := fromSPIFFE(spiffe)
	if err != nil {
		return ID{}, err
	}
	if id.Namespace != p.o.ID.Namespace || id.AppID != p.o.ID.AppID {
		return ID{}, fmt.Errorf("the certificate is for %s", id)
	}
	check := &Anchors{current: anchors}
	if _, _, err := x509svid.Verify(chain, check); err != nil {
		return ID{}, err
	}
	return id, nil
}
