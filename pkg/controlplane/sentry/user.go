package sentry

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	sentryv1 "github.com/dapr/dapr/pkg/proto/sentry/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// User is the certificate authority of one user of a machine. It signs any identity for callers
// that know its secret.
type User struct {
	// TokenFile has the secret. Only the user can read it.
	TokenFile string
	sentry    *sentry
}

// NewUser returns an authority that keeps its keys and its secret in the directory. A process can
// have only one.
func NewUser(p *service.Process, dir string) (*User, error) {
	u := &User{TokenFile: filepath.Join(dir, "token")}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	secret, err := atomicfile.ReadFile(u.TokenFile)
	if errors.Is(err, fs.ErrNotExist) {
		secret = []byte(rand.Text())
		err = atomicfile.WriteFile(u.TokenFile, secret, 0o600)
	}
	if err != nil {
		return nil, err
	}
	o := &options{mode: modeStandalone, lifetime: authority.RootLifetime}
	if o.renewal, err = newRenewal(p.Env, true); err != nil {
		return nil, err
	}
	files := fileStore{dir, names{anchors: authority.AnchorsKey, issuer: authority.IssuerKey, key: authority.SecretKey, jwtKey: "jwt.key", jwks: "jwks.json"}}
	self := security.ID{TrustDomain: "localhost", Namespace: "default", AppID: security.Sentry}
	u.sentry = assemble(o, p, self, files, func(context.Context) (settings, error) {
		return newSettings(resource.NewConfiguration())
	}, filesInterval)
	u.sentry.server.validators = map[sentryv1.SignCertificateRequest_TokenValidator]validator{sentryv1.SignCertificateRequest_JWKS: shared(secret)}
	return u, nil
}

// SetValidity makes new certificates, including the root, valid from span before their creation until span after it.
// Call it before Anchors.
func (u *User) SetValidity(span time.Duration) {
	u.sentry.ca.generator.options.Lifetime = span
	u.sentry.ca.settings = func(context.Context) (settings, error) { return settings{ttl: span, clockSkew: span}, nil }
}

// Anchors reads, creates or renews the authority, and returns the root certificates as PEM.
func (u *User) Anchors(ctx context.Context) (string, error) {
	if err := u.sentry.ca.reload(ctx); err != nil {
		return "", err
	}
	return string(u.sentry.ca.current.Load().material.Anchors), nil
}

// Serve signs certificates until the context ends. Call Anchors first.
func (u *User) Serve(ctx context.Context, l net.Listener) error { return u.sentry.serve(ctx, l) }

// shared accepts any identity from callers that know the secret.
type shared []byte

func (s shared) validate(_ context.Context, req *sentryv1.SignCertificateRequest) (security.ID, error) {
	if subtle.ConstantTimeCompare(s, []byte(strings.TrimSpace(req.GetToken()))) != 1 {
		return security.ID{}, errors.New("the token is wrong: only apps of the user who runs this authority get a certificate")
	}
	return claimed(req)
}

func (shared) run(context.Context) error { return nil }
