package image

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/hyperdapr/dapr/pkg/system/version"
)

// Client talks to registries with the logins and the certificates of Docker and Podman on this machine.
type Client struct {
	// Env is the user's environment.
	Env []string
	// Engine is "podman" if its logins come before those of Docker.
	Engine string
}

// Push uploads the image to a registry. Layers that the registry already has are skipped.
func (c Client) Push(ctx context.Context, ref name.Tag, index v1.ImageIndex) error {
	err := remote.WriteIndex(ref, index, c.options(ctx, ref, c.logins())...)
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return c.explain(ref, err)
}

// Copy copies an image or an index into another repository, where it has the same digest.
func (c Client) Copy(ctx context.Context, from name.Reference, to name.Tag) error {
	found, err := c.Get(ctx, from)
	if err != nil {
		return fmt.Errorf("read the image %s: %w", from, err)
	}
	return c.explain(to, remote.Push(to, found, c.options(ctx, to, c.logins())...))
}

// CheckPush returns the error that a push to the repository would get. It uploads nothing.
func (c Client) CheckPush(ref name.Tag) error {
	return c.explain(ref, remote.CheckPushPermission(ref, c.logins(), c.transport(ref.RegistryStr())))
}

// Digest returns that of the image with a tag, or "" if the registry has none.
func (c Client) Digest(ctx context.Context, ref name.Tag) (string, error) {
	found, err := remote.Head(ref, c.options(ctx, ref, c.logins())...)
	if err == nil {
		return found.Digest.String(), nil
	}
	if hasStatus(err, http.StatusNotFound) {
		return "", nil
	}
	return "", c.explain(ref, err)
}

// Get returns the manifest of an image, or its index.
func (c Client) Get(ctx context.Context, ref name.Reference) (*remote.Descriptor, error) {
	return remote.Get(ref, c.options(ctx, ref, c.logins())...)
}

// IsPrivate reports whether the registry refuses an image to those without a login.
func (c Client) IsPrivate(ctx context.Context, ref name.Reference) bool {
	_, err := remote.Head(ref, c.options(ctx, ref, authn.NewMultiKeychain())...)
	return hasStatus(err, http.StatusUnauthorized) || hasStatus(err, http.StatusForbidden)
}

func hasStatus(err error, status int) bool {
	response, ok := errors.AsType[*transport.Error](err)
	return ok && response.StatusCode == status
}

func (c Client) options(ctx context.Context, ref name.Reference, logins authn.Keychain) []remote.Option {
	return []remote.Option{
		remote.WithContext(ctx),
		remote.WithTransport(c.transport(ref.Context().RegistryStr())),
		remote.WithAuthFromKeychain(logins),
		remote.WithUserAgent("dapr-cli/" + version.Version()),
		remote.WithRetryBackoff(remote.Backoff{Duration: 200 * time.Millisecond, Factor: 3, Jitter: 0.1, Steps: 3}),
	}
}

// explain turns a failed push into an error that says what the user can do.
func (c Client) explain(ref name.Tag, err error) error {
	if err == nil {
		return nil
	}
	var (
		response  *transport.Error
		lookup    *net.DNSError
		request   *url.Error
		network   *net.OpError
		unknownCA x509.UnknownAuthorityError
	)
	registry := ref.RegistryStr()
	switch {
	case errors.As(err, &unknownCA): // It comes first, because a registry on this machine is then also asked without TLS.
		return fmt.Errorf("the registry %s has a certificate that this machine does not trust: %w; put its authority into /etc/docker/certs.d/%[1]s/ca.crt or "+
			"~/.docker/certs.d/%[1]s/ca.crt, or on Linux name it in SSL_CERT_FILE", registry, unknownCA)
	case errors.As(err, &response) && response.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("the registry %s requires authentication: run \"%s login %[1]s\", or another tool that writes ~/.docker/config.json", registry, cmp.Or(c.Engine, "docker"))
	case errors.As(err, &response) && response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("the registry %s does not let this user write to %s: %w", registry, ref.RepositoryStr(), response)
	case errors.As(err, &response):
		return fmt.Errorf("the registry %s responds: %w", registry, response)
	case errors.As(err, &lookup):
		return fmt.Errorf("the registry %s cannot be found: %w; check its name", registry, lookup)
	case errors.As(err, &network):
		if errors.As(err, &request) {
			err = request.Err
		}
		return fmt.Errorf("the registry %s does not respond: %w; check that it is running and that the address is right", registry, err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("the registry %s uses plain HTTP: allow that with --insecure", registry)
	default:
		return fmt.Errorf("push %s: %w", ref, err)
	}
}
