package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// sharingConnections returns a copy of config whose clients all use the same connections. With a dialer of our own,
// the library gives each client a new transport, and Helm makes a client for each object.
func sharingConnections(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	var shared atomic.Pointer[http.RoundTripper]
	config.Wrap(func(base http.RoundTripper) http.RoundTripper {
		if _, err := utilnet.DialerFor(base); err != nil { // it is no pool, but the transport of an upgrade
			return base
		}
		shared.CompareAndSwap(nil, &base)
		return *shared.Load()
	})
	return config
}

// newLogin returns a transport that gets the user's credentials and sends nothing, or nil if they need no login.
func newLogin(config *rest.Config) (http.RoundTripper, error) {
	if config.ExecProvider == nil && config.AuthProvider == nil {
		return nil, nil
	}
	return rest.HTTPWrappersForConfig(config, nowhere{})
}

type nowhere struct{}

// RoundTrip implements http.RoundTripper.
func (nowhere) RoundTrip(req *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody, Request: req}, nil
}

// logIn runs the kubeconfig's login program, unless its last credentials are still valid. It belongs before the time
// limit of a request, because the program may wait for the user.
func (c *Client) logIn(ctx context.Context) error {
	if c.login == nil {
		return nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { // the library runs the program without the context
		_, err := c.login.RoundTrip(req) //nolint:bodyclose // there is no body
		done <- err
	}()
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("authenticate to %s as the user %q: %w", c, c.target.user, printable.KeepLines(err))
	}
	return nil
}
