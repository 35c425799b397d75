package injector

import (
	"context"
	"time"

	"github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// How often and how long a new injector asks whether sentry has extended an outdated authority.
const (
	extensionPoll     = 2 * time.Second
	extensionPatience = 3 * time.Minute
)

// awaitExtension fetches the root that sentry adds during an upgrade. Users restart their apps right after an upgrade,
// and the mounted ConfigMap lags by a minute, so these pods would otherwise keep a root that expires within a year.
func awaitExtension(ctx context.Context, identity *security.Provider) {
	ctx, cancel := context.WithTimeout(ctx, extensionPatience)
	defer cancel()
	for backoff.Sleep(ctx, extensionPoll) {
		svid, err := identity.GetX509SVID()
		if err != nil {
			continue
		}
		issuers, err := pem.EncodeX509Chain(svid.Certificates[1:])
		if b := (authority.Bundle{Issuer: issuers}); err != nil || !b.Generated() || !b.Outdated() {
			return
		}
		identity.Refresh()
	}
}
