package sentry

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

// autoRenewVariable turns the renewal off. It is a variable, because users cannot give flags to the local service.
const autoRenewVariable = "DAPR_SENTRY_AUTO_RENEW"

// minLifetime leaves time for a reload in the second half of the authority's lifetime.
const minLifetime = 3 * clusterInterval

// warningInterval is how often a warning about the authority's expiry is repeated.
const warningInterval = 24 * time.Hour

// renewal decides which certificate authorities sentry extends.
type renewal struct {
	off bool
	// ownStore is true if users do not put their authority into the store, so that any content counts as generated.
	ownStore bool
}

func newRenewal(env service.LookupEnv, ownStore bool) (renewal, error) {
	text := cmp.Or(env.Get(autoRenewVariable), "true")
	on, err := strconv.ParseBool(text)
	if err != nil {
		return renewal{}, fmt.Errorf("environment variable %s is %q: use true or false", autoRenewVariable, text)
	}
	return renewal{off: !on, ownStore: ownStore}, nil
}

// obstacle returns why the bundle is not renewed and what the user can do, or "" if it is renewed.
func (r renewal) obstacle(b authority.Bundle) string {
	switch {
	case !r.ownStore && !b.Generated():
		return `sentry renews only an authority that it created: replace the files in --issuer-credentials or, in Kubernetes, run "dapr mtls renew-certificate -k"`
	case r.off:
		return "automatic renewal is off: start this service without " + autoRenewVariable + `=false or, in Kubernetes, run "dapr mtls renew-certificate -k"`
	}
	return ""
}

// loadRenewed loads the key material, and extends the authority if that is due. If the store is read-only, the
// authority stays in use until it expires.
func (c *ca) loadRenewed(ctx context.Context, complete func(material) (material, bool, error)) (material, error) {
	o := c.generator.options
	o.Now = c.generator.now()
	// The pods that are created after an upgrade must get a long-lived root. Later on, an outdated authority comes from an
	// older CLI, which waits until exactly its roots are published.
	upgrading := c.current.Load() == nil && o.Lifetime >= authority.RootLifetime
	var extended bool
	m, err := c.store.load(ctx, func(have material) (material, bool, error) {
		extended = false // another replica may have been faster than the previous attempt
		due := have.Due(o) || upgrading && have.Outdated()
		if due && c.generator.renewal.obstacle(have.Bundle) == "" {
			next, err := authority.Extend(have.Bundle, o)
			if err != nil {
				return have, false, err
			}
			have.Bundle = next
			extended = true
		}
		want, changed, err := complete(have)
		return want, changed || extended, err
	})
	if !extended {
		return m, err
	}
	if err != nil {
		c.warn("renewing the certificate authority failed; retrying: " + err.Error())
		return c.store.load(ctx, complete)
	}
	c.log.Info("certificate authority renewed")
	return m, nil
}

// warnOfExpiry warns of an authority that expires soon, and that sentry will not renew.
func (c *ca) warnOfExpiry(s *state) {
	if s.expires.Sub(c.generator.now()) >= authority.ExpiresSoon {
		return
	}
	if obstacle := c.generator.renewal.obstacle(s.material.Bundle); obstacle != "" {
		c.warn(fmt.Sprintf("the certificate authority expires at %s; %s", s.expires.UTC().Format(time.RFC3339), obstacle))
	}
}

func (c *ca) warn(text string) {
	if now := c.generator.now(); now.Sub(c.warned) >= warningInterval {
		c.log.Warn(text)
		c.warned = now
	}
}
