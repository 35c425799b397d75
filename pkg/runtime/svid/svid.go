// Package svid gives drivers the app's SPIFFE identity, with which they log in to a cloud. The drivers of the
// component library look for it in the context of Init, and in that of any later call that needs a new token.
package svid

import (
	"context"
	"fmt"

	spiffecontext "github.com/dapr/kit/crypto/spiffe/context"
	"github.com/spiffe/go-spiffe/v2/svid/jwtsvid"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
)

// AzureAudience is the audience of the JWT that Microsoft Entra ID exchanges for a token.
const AzureAudience = "api://AzureADTokenExchange"

// Provider has the current SVIDs. Drivers call it concurrently, and it must not block.
type Provider interface {
	x509svid.Source
	// JWT returns the JWT for an audience, or false.
	JWT(audience string) (string, bool)
}

// Source attaches the SVIDs of a Provider to contexts. A nil Source attaches nothing.
type Source struct {
	provider Provider
	// The keys of the library are private, so these functions look them up in contexts that it has made.
	x509Value, jwtValue func(key any) any
}

// New returns a source whose contexts always give the provider's newest SVIDs.
func New(p Provider) *Source {
	return &Source{
		provider:  p,
		x509Value: spiffecontext.WithX509(context.Background(), x509Source{p}).Value,
		jwtValue:  spiffecontext.WithJWT(context.Background(), jwtSource{p}).Value,
	}
}

type sourceKey struct{}

// From returns the source that is attached to the context, or nil.
func From(ctx context.Context) *Source {
	s, _ := ctx.Value(sourceKey{}).(*Source)
	return s
}

// Attach returns a context in which drivers find the SVIDs.
func (s *Source) Attach(ctx context.Context) context.Context {
	if s == nil {
		return ctx
	}
	return &attached{ctx, s}
}

// HasAzureJWT reports whether sentry has issued a JWT for AzureAudience.
func (s *Source) HasAzureJWT() bool {
	if s == nil {
		return false
	}
	_, ok := s.provider.JWT(AzureAudience)
	return ok
}

type attached struct {
	context.Context //nolint:containedctx // it is a context
	source          *Source
}

// Value shows the JWTs only while Azure's is among them. Its drivers are their only readers, and once they see a
// source, they no longer go on to a managed identity.
func (a *attached) Value(key any) any {
	if key == (sourceKey{}) {
		return a.source
	}
	if certificates := a.source.x509Value(key); certificates != nil {
		return certificates
	}
	if jwts := a.source.jwtValue(key); jwts != nil && a.source.HasAzureJWT() {
		return jwts
	}
	return a.Context.Value(key)
}

// maxChain is the number of certificates that AWS IAM Roles Anywhere accepts: the app's, and five issuers. Further ones
// only lead to the roots of earlier rotations.
const maxChain = 6

type x509Source struct{ provider Provider }

// GetX509SVID implements x509svid.Source.
func (s x509Source) GetX509SVID() (*x509svid.SVID, error) {
	svid, err := s.provider.GetX509SVID()
	if err != nil || len(svid.Certificates) <= maxChain {
		return svid, err
	}
	short := *svid
	short.Certificates = svid.Certificates[:maxChain]
	return &short, nil
}

type jwtSource struct{ provider Provider }

// FetchJWTSVID implements jwtsvid.Source.
func (s jwtSource) FetchJWTSVID(_ context.Context, p jwtsvid.Params) (*jwtsvid.SVID, error) {
	token, ok := s.provider.JWT(p.Audience)
	if !ok {
		return nil, fmt.Errorf("the sidecar has no JWT for the audience %q: add it to --sentry-request-jwt-audiences", p.Audience)
	}
	// The token came from sentry over TLS, so its signature needs no check here.
	parsed, err := jwtsvid.ParseInsecure(token, []string{p.Audience})
	if err != nil {
		return nil, fmt.Errorf("the sidecar's JWT is not usable; check that sentry is reachable and signs with RS256: %w", err)
	}
	return parsed, nil
}
