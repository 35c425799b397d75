package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/sidecar/opener"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// usedSecrets are the secrets with which a resource was opened. All come from one store. Secrets that the
// operator has put into a resource are not among them: the operator sends the resource again.
type usedSecrets struct {
	store  string
	values map[string]map[string]string // by name and key
	// missing has the names of the secrets that did not exist.
	missing []string
}

func (u *usedSecrets) add(store string, ref resource.SecretKeyRef, value string) {
	u.store = store
	if u.values[ref.Name] == nil {
		u.values[ref.Name] = make(map[string]string)
	}
	u.values[ref.Name][ref.Key] = value
}

// withRotation returns a resource that open opens, at first and whenever a secret has changed that it has
// resolved with the Env.
func (s *Sidecar) withRotation(d opener.Resource, open func(context.Context, resource.Env) error) opener.Resource {
	var used usedSecrets
	d.Open = func(ctx context.Context) error {
		used = usedSecrets{values: make(map[string]map[string]string)}
		env := s.env(func(ctx context.Context, store, name string) (map[string]string, error) {
			values, err := s.secrets.Resolve(ctx, store, name)
			if errors.Is(err, errclass.Missing) && !slices.Contains(used.missing, name) {
				used.store, used.missing = store, append(used.missing, name)
			}
			return values, err
		})
		env.Used = used.add
		return open(ctx, env)
	}
	d.WaitStale = func(ctx context.Context) bool {
		return len(used.values)+len(used.missing) > 0 && s.waitForRotation(ctx, d.Label, used)
	}
	return d
}

// waitForRotation returns true when a secret has another value, and false when the context ends. A secret that
// cannot be read counts as unchanged, so that an outage of the store does not affect the resource.
func (s *Sidecar) waitForRotation(ctx context.Context, label string, used usedSecrets) bool {
	if s.o.SecretRefresh < 0 || !s.settings.Load().Configuration.FeatureEnabled("HotReload") {
		return false
	}
	warned := false
	for backoff.Sleep(ctx, cmp.Or(s.o.SecretRefresh, s.secrets.RefreshInterval(used.store))) {
		name, err := s.changedSecret(ctx, used)
		if name != "" {
			s.log.Info(fmt.Sprintf("Component %s opens again, because its secret %q in store %q has changed", label, name, used.store))
			return true
		}
		if err != nil && !warned && ctx.Err() == nil {
			s.log.Warn(fmt.Sprintf("Component %s keeps its secrets until they can be read again: %v", label, err))
		}
		warned = err != nil
	}
	return false
}

// changedSecret returns the name of a secret that has another value or has appeared, or "". With an error it returns
// none, because the resource could not be opened again.
func (s *Sidecar) changedSecret(ctx context.Context, used usedSecrets) (changed string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	for name, values := range used.values {
		current, err := s.secrets.Resolve(ctx, used.store, name)
		if err != nil {
			return "", &resource.SecretError{Store: used.store, Secret: name, Err: err}
		}
		for key, old := range values {
			value, found := current[key]
			if !found {
				return "", fmt.Errorf("secret %q in store %q no longer has the key %q", name, used.store, key)
			}
			if value != old {
				changed = name
			}
		}
	}
	for _, name := range used.missing {
		_, err := s.secrets.Resolve(ctx, used.store, name)
		switch {
		case err == nil:
			changed = name
		case !errors.Is(err, errclass.Missing):
			return "", &resource.SecretError{Store: used.store, Secret: name, Err: err}
		}
	}
	return changed, nil
}
