package sidecars

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// healthTimeout limits the request for the health of one replica.
const healthTimeout = 5 * time.Second

// atAddresses leaves out the addresses that fail, which each command reports in its own way, unless all do.
func (f Finder) atAddresses(ctx context.Context) (all Set, err error) {
	usable, _, err := f.Addresses.Usable(ctx)
	for _, s := range usable {
		all = append(all, Sidecar{
			Host: Host{s.AppID, s.Address}, Namespace: s.Namespace, finder: f, client: s.Client,
			Instance: instances.Instance{AppID: s.AppID, Namespace: s.Namespace, AppPort: s.AppPort, Started: s.Started},
		})
	}
	return all, err
}

func (f Finder) findAtAddresses(ctx context.Context, namespace, appID string) (found Set, err error) {
	all, err := f.atAddresses(ctx)
	var others []string
	for _, s := range all {
		switch {
		case s.Namespace != namespace:
			others = append(others, s.AppID+" (--namespace "+s.Namespace+")")
		case appID != "" && s.AppID != appID:
			others = append(others, s.AppID)
		default:
			found = append(found, s)
		}
	}
	if err != nil || len(found) > 0 {
		return found, err
	}
	wanted := "apps"
	if appID != "" {
		wanted = "app ID " + appID
	}
	return nil, fmt.Errorf("%s %w in the namespace %s: the addresses of --sidecars have %s",
		wanted, sidecarapi.ErrAppNotFound, namespace, strings.Join(slices.Compact(others), ", "))
}

// preferReadyApp returns the first of several sidecars at addresses whose app is ready too, or else all of them.
func preferReadyApp(ctx context.Context, replicas Set) Set {
	if len(replicas) < 2 {
		return replicas
	}
	for _, s := range replicas {
		limited, cancel := context.WithTimeout(ctx, healthTimeout)
		ready, _, _ := s.client.Health(limited)
		cancel()
		if ready {
			return Set{s}
		}
	}
	return replicas
}
