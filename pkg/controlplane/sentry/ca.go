package sentry

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// ca is the certificate authority. It reloads the key material and the settings regularly,
// so that changes apply without a restart.
type ca struct {
	self      security.ID
	store     store
	generator generator
	settings  settingsSource
	interval  time.Duration
	health    *service.Health
	metrics   *metrics
	log       *slog.Logger

	current atomic.Pointer[state]

	reloading sync.Mutex
	warned    time.Time // the last warning about the expiry; guarded by reloading

	mu sync.Mutex
	// The server certificate of this process, the authority that signed it, and when to
	// replace it.
	own       *x509svid.SVID
	ownSigner *authority.Authority
	ownRenew  time.Time
}

// state is what the last successful reload has read. It is immutable.
type state struct {
	material  material
	authority *authority.Authority
	expires   time.Time  // see chainExpiry
	jwt       *jwtSigner // nil when no JWTs are issued
	settings  settings
}

// bundlePart is the part of the service's health that is ready when the key material is loaded.
const bundlePart = "trust bundle"

// reload reads the settings and the key material. After an error the old state stays in use.
func (c *ca) reload(ctx context.Context) error {
	c.reloading.Lock()
	defer c.reloading.Unlock()
	s, err := c.settings(ctx)
	if err != nil {
		return err
	}
	g := c.generator
	g.options.ClockSkew = s.clockSkew
	old := c.current.Load()
	m, err := c.loadRenewed(ctx, func(have material) (material, bool, error) {
		// Somebody has deleted the key material. Running sidecars trust only the old one.
		if old != nil && have.Empty() && g.now().Before(old.authority.Expires()) {
			return old.material, true, nil
		}
		return g.complete(have)
	})
	if err != nil {
		return err
	}
	next := &state{material: m, settings: s}
	if old != nil && old.material.Bundle.Equal(m.Bundle) {
		next.authority, next.expires = old.authority, old.expires
	} else {
		if next.authority, err = authority.Parse(m.Bundle, g.now()); err != nil {
			return err
		}
		next.expires = chainExpiry(next.authority, g.now())
	}
	if g.jwt != nil {
		if next.jwt, err = newJWTSigner(*g.jwt, m.JWTKey); err != nil {
			return err
		}
	}
	c.current.Store(next)
	c.logChange(old, next)
	c.warnOfExpiry(next)
	return nil
}

func (c *ca) logChange(old, next *state) {
	if old != nil && old.authority == next.authority {
		return
	}
	expires := next.authority.Expires()
	c.metrics.issuerExpiry.Set(float64(expires.Unix()))
	c.metrics.chainExpiry.Set(float64(next.expires.Unix()))
	c.log.Info("trust bundle loaded", "roots", len(next.authority.Anchors()), "issuer_expires", expires.UTC().Format(time.RFC3339))
	if old != nil {
		c.metrics.issuerChanged.Inc()
	}
}

// run reloads regularly until the context ends.
func (c *ca) run(ctx context.Context) error {
	for logged := ""; ; {
		err := c.reload(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the end of the context caused the error
		}
		if err == nil {
			logged = ""
			c.health.Set(bundlePart, "")
		} else {
			if c.current.Load() == nil {
				c.health.Set(bundlePart, err.Error())
			}
			if text := err.Error(); text != logged {
				c.log.Error("reloading the trust bundle and the Configuration failed; the previous ones stay in use: " + text)
				logged = text
			}
		}
		if !backoff.Sleep(ctx, c.interval) {
			return nil
		}
	}
}

// GetX509SVID implements x509svid.Source. It returns the server certificate of this process,
// and signs a new one when the issuer has changed, half of the lifetime is over, or the clock was set back.
func (c *ca) GetX509SVID() (*x509svid.SVID, error) {
	s := c.current.Load()
	if s == nil {
		return nil, fmt.Errorf("the trust bundle is not loaded yet")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.generator.now().Round(0) // the monotonic clock stops while the machine sleeps
	if c.own != nil && c.ownSigner == s.authority && now.Before(c.ownRenew) && !now.Before(c.own.Certificates[0].NotBefore) {
		return c.own, nil
	}
	svid, err := c.sign(s, now)
	if err != nil {
		c.metrics.serverCertFailed.WithLabelValues("sign").Inc()
		c.log.Error("signing the server certificate failed: " + err.Error())
		return nil, err
	}
	c.own, c.ownSigner, c.ownRenew = svid, s.authority, now.Add(svid.Certificates[0].NotAfter.Sub(now)/2)
	return svid, nil
}

func (c *ca) sign(s *state, now time.Time) (*x509svid.SVID, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	chain, err := s.authority.Sign(authority.Request{
		ID: c.self, Public: key.Public(), DNSNames: dnsNames(c.self),
		Now: now, ClockSkew: s.settings.clockSkew, TTL: s.settings.ttl,
	})
	if err != nil {
		return nil, err
	}
	id, err := spiffeid.FromURI(c.self.URL())
	if err != nil {
		return nil, err
	}
	return &x509svid.SVID{ID: id, Certificates: chain, PrivateKey: key}, nil
}
