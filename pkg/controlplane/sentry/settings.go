package sentry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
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
		c, err := resource.LoadConfiguration(nil, path)
		if errors.Is(err, fs.ErrNotExist) && !given {
			c, err = resource.NewConfiguration(), nil
		}
		if err != nil {
			return settings{}, fmt.Errorf("--config: %w", err)
		}
		return newSettings(c)
	}
}

// settingsFromCluster reads a Configuration in the control plane's namespace. The first call
// waits for it; see kubeapi.Await. Without a Configuration the defaults apply.
func settingsFromCluster(c *cluster, p *service.Process, namespace, name string) settingsSource {
	first, full := true, namespace+"/"+name
	read := func(ctx context.Context) (*json.RawMessage, error) { return c.configurations.Get(ctx, namespace, name) }
	return func(ctx context.Context) (settings, error) {
		var data *json.RawMessage
		var err error
		if first {
			data, err = kubeapi.Await(ctx, p, "Configuration "+full, read)
		} else {
			data, err = read(ctx)
		}
		first = false
		if apierrors.IsNotFound(err) {
			return newSettings(resource.NewConfiguration())
		}
		var conf *resource.Configuration
		if err == nil {
			conf, err = resource.ParseConfiguration(full, *data)
		}
		if err != nil {
			return settings{}, fmt.Errorf("read Configuration %s: %w", full, err)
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
