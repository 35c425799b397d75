package service

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/security"
)

// certificate is the part of Health that becomes ready with the first certificate.
const certificate = "certificate"

// Identity returns a provider of certificates for the service id, issued by the
// sentry service of the same namespace. The service is not ready before RunIdentity
// has received the first certificate.
func (p *Process) Identity(id security.ID, sentryAddress, anchorsFile string, kubernetes bool) (*security.Provider, error) {
	token, err := security.FindToken(p.Env, kubernetes)
	if err != nil {
		return nil, err
	}
	p.Health.Set(certificate, "the certificate authority has not responded yet")
	sentry := id
	sentry.AppID = security.Sentry
	return security.NewProvider(security.Options{
		ID: id, Sentry: sentry, SentryAddress: sentryAddress,
		Anchors: security.AnchorsFromFile(anchorsFile), Token: token, Log: p.Log,
	})
}

// RunIdentity requests and renews the certificate until the context ends.
func (p *Process) RunIdentity(ctx context.Context, identity *security.Provider) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return identity.Run(ctx) })
	g.Go(func() error {
		select {
		case <-identity.Ready():
			p.Health.Set(certificate, "")
		case <-ctx.Done():
		}
		return nil
	})
	return g.Wait()
}
