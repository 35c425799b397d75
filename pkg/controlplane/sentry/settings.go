package sentry

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// settings are the values from the control plane's Configuration.
type settings struct {
	ttl, clockSkew time.Duration
	trustDomain    string // empty: not set
	validators     []resource.TokenValidator
}

// settingsSource reads the Configuration.
type settingsSource func(ctx context.Context) (settings, error)

// settingsFromFile reads a file. The default file may be missing.
func settingsFromFile(path string, given bool) settingsSource {
	return func(context.Context) (settings, error) {
		c, err := resource.LoadConfiguration(path)
		if errors.Is(err, fs.ErrNotExist) && !given {
			c, err = resource.NewConfiguration(), nil
		}
		if err != nil {
			return settings{}, fmt.Errorf("--config: %w", err)
		}
		return newSettings(c)
	}
}

// How long sentry waits for the Configuration at the start, and how often it checks.
const (
	configurationWait  = 30 * time.Second
	configurationRetry = 200 * time.Millisecond
)

// settingsFromCluster reads a Configuration in the control plane's namespace. The first call
// waits for it, because Helm creates it after sentry. Without a Configuration the defaults
// apply.
func settingsFromCluster(c *cluster, namespace, name string) settingsSource {
	first := true
	return func(ctx context.Context) (settings, error) {
		conf, err := c.configuration(ctx, namespace, name)
		if first && apierrors.IsNotFound(err) {
			_ = wait.PollUntilContextTimeout(ctx, configurationRetry, configurationWait, false, func(context.Context) (bool, error) {
				// The end of the wait must not interrupt a request: its error would end sentry.
				conf, err = c.configuration(ctx, namespace, name)
				return !apierrors.IsNotFound(err), nil
			}) // err says more than the time-out
		}
		first = false
		if apierrors.IsNotFound(err) {
			conf, err = resource.NewConfiguration(), nil
		}
		if err != nil {
			return settings{}, fmt.Errorf("read Configuration %s/%s: %w", namespace, name, err)
		}
		return newSettings(conf)
	}
}

func newSettings(c *resource.Configuration) (settings, error) {
	m := c.Spec.MTLS
	s := settings{
		ttl: time.Duration(m.WorkloadCertTTL), clockSkew: time.Duration(m.AllowedClockSkew),
		trustDomain: m.ControlPlaneTrustDomain, validators: m.TokenValidators,
	}
	switch {
	case s.ttl <= 0:
		return s, fmt.Errorf("spec.mtls.workloadCertTTL %s must be positive, such as 24h", s.ttl)
	case s.clockSkew < 0:
		return s, fmt.Errorf("spec.mtls.allowedClockSkew %s must not be negative", s.clockSkew)
	}
	return s, nil
}
