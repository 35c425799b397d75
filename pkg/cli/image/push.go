package image

import (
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

	"github.com/hyperdapr/dapr/pkg/internal/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/version"
)

// Push uploads the image to a registry. It uses the same logins as the container tools
// on this machine: their configuration files and credential helpers. Layers that the
// registry already has are skipped.
func Push(ctx context.Context, ref name.Tag, index v1.ImageIndex) error {
	err := remote.WriteIndex(ref, index, remoteOptions(ctx, authn.DefaultKeychain)...)
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return explain(ref, err)
}

// CheckPush returns the error that a push to the repository would get. It uploads nothing.
func CheckPush(ref name.Tag) error {
	return explain(ref, remote.CheckPushPermission(ref, authn.DefaultKeychain, deadpeer.InternetTransport()))
}

// Digest returns that of the image with a tag, or "" if the registry has none.
func Digest(ctx context.Context, ref name.Tag) (string, error) {
	found, err := remote.Head(ref, remoteOptions(ctx, authn.DefaultKeychain)...)
	if err == nil {
		return found.Digest.String(), nil
	}
	if hasStatus(err, http.StatusNotFound) {
		return "", nil
	}
	return "", explain(ref, err)
}

// IsPrivate reports whether the registry refuses an image to those without a login.
func IsPrivate(ctx context.Context, ref name.Reference) bool {
	_, err := remote.Head(ref, remoteOptions(ctx, authn.NewMultiKeychain())...)
	return hasStatus(err, http.StatusUnauthorized) || hasStatus(err, http.StatusForbidden)
}

func hasStatus(err error, status int) bool {
	response, ok := errors.AsType[*transport.Error](err)
	return ok && response.StatusCode == status
}

func remoteOptions(ctx context.Context, logins authn.Keychain) []remote.Option {
	return []remote.Option{
		remote.WithContext(ctx),
		remote.WithTransport(deadpeer.InternetTransport()),
		remote.WithAuthFromKeychain(logins),
		remote.WithUserAgent("dapr-cli/" + version.Version()),
		remote.WithRetryBackoff(remote.Backoff{Duration: 200 * time.Millisecond, Factor: 3, Jitter: 0.1, Steps: 3}),
	}
}

// explain turns a failed push into an error that says what the user can do.
func explain(ref name.Tag, err error) error {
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
	case errors.As(err, &response) && response.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("the registry %s requires authentication: run \"docker login %[1]s\", or another tool that writes ~/.docker/config.json", registry)
	case errors.As(err, &response) && response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("the registry %s does not let this user write to %s: %w", registry, ref.RepositoryStr(), response)
	case errors.As(err, &response):
		return fmt.Errorf("the registry %s responds: %w", registry, response)
	case errors.As(err, &lookup):
		return fmt.Errorf("the registry %s cannot be found: %w; check its name", registry, lookup)
	case errors.As(err, &unknownCA):
		return fmt.Errorf("the registry %s has a certificate that this machine does not trust: %w", registry, err)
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
