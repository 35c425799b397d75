package local

import (
	"context"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// trustAnchors is the sidecar's variable for the root certificates that it trusts.
const trustAnchors = "DAPR_TRUST_ANCHORS"

// wantsMTLS reports whether the Configuration turns on mTLS for an app on this machine. Only in a cluster
// is mTLS on by default.
func wantsMTLS(c *resource.Configuration) bool {
	return c.Spec.MTLS.Enabled && c.Has("spec.mtls.enabled")
}

// useOwnAuthority makes the sidecar get its certificates from an authority of the user, whose root
// certificates are in the environment.
func (u *Use) useOwnAuthority(address string) {
	u.SidecarArgs = []string{"--enable-mtls"}
	if address != "" {
		u.SidecarArgs = append(u.SidecarArgs, "--sentry-address", address)
	}
}

// openAuthority starts the certificate authority of the local service, unless it runs.
func openAuthority(ctx context.Context, s localservice.Service) (a localservice.Authority, err error) {
	return a, s.Call(ctx, http.MethodPut, "/authority", &a)
}

// useAuthority makes the sidecar get its certificates from the authority.
func (u *Use) useAuthority(a localservice.Authority) {
	u.SidecarArgs = []string{"--enable-mtls", "--sentry-address", a.Address}
	u.SidecarEnv = []string{trustAnchors + "=" + a.Anchors, "DAPR_SENTRY_TOKEN_FILE=" + a.TokenFile}
}
