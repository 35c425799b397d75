// Package kubernetes gives the command line access to a cluster: it reads the
// kubeconfig, checks the user's permissions, applies objects, and explains why pods are
// not ready.
package kubernetes

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/dynamic"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
	build "github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// FieldManager identifies this program as the owner of the fields it applies.
const FieldManager = podapi.ManagedByValue

// reachTimeout bounds the first request, because an unreachable cluster often drops
// packets instead of refusing the connection. The login does not count.
const reachTimeout = 10 * time.Second

// Client talks to one cluster as one user. It is safe for concurrent use.
type Client struct {
	Clientset clientset.Interface
	Dynamic   dynamic.Interface

	target target
	getter *getter
	login  http.RoundTripper // nil without a login program
}

// Connect reads the kubeconfig. It sends no request: see ServerVersion.
func Connect(o Options) (*Client, error) {
	t, err := o.load()
	if err != nil {
		return nil, err
	}
	t.config.UserAgent = FieldManager + "/" + build.Version()
	// The API server limits its clients itself. The library's own limit is meant for controllers, and reports
	// an error of its own when a deadline is near.
	t.config.QPS = -1
	t.config.WarningHandlerWithContext = warnings{o.Warn}
	t.config.Dial = deadpeer.Dialer(requestTimeout).DialContext
	shared := sharingConnections(t.config)
	set, err := clientset.NewForConfig(shared)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	dyn, err := dynamic.NewForConfig(shared)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	login, err := newLogin(t.config)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	return &Client{Clientset: set, Dynamic: dyn, target: t, getter: &getter{config: shared, loader: o.loader()}, login: login}, nil
}

// Config returns the connection settings. The caller must not change them.
func (c *Client) Config() *rest.Config { return c.target.config }

// Namespace returns the namespace that kubectl would use: that of the context or of this pod, or else "default".
func (c *Client) Namespace() string {
	if c.getter != nil {
		if name, _, err := c.getter.loader.Namespace(); err == nil && name != "" {
			return name
		}
	}
	return "default"
}

// ContextName returns the name of the context in the kubeconfig. It is empty for the cluster of this pod.
func (c *Client) ContextName() string { return c.target.context }

// String names the cluster in messages.
func (c *Client) String() string {
	if c.target.context == "" {
		return "the cluster of this pod"
	}
	return fmt.Sprintf("the cluster %q (context %q, %s)", c.target.cluster, c.target.context, c.target.config.Host)
}

// NeedsNoLogin reports whether commands may contact the cluster without the user asking
// for it: a kubeconfig context names the cluster, and no login program runs, which
// could open a browser or ask for a password.
func (c *Client) NeedsNoLogin() bool {
	return c.target.context != "" && c.login == nil
}

// ServerVersion returns the version of the API server. Errors say what prevents the
// connection. Only ctx limits the wait for a login program.
func (c *Client) ServerVersion(ctx context.Context) (*version.Info, error) {
	if err := c.logIn(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	body, err := c.Clientset.Discovery().RESTClient().Get().AbsPath("/version").Do(ctx).Raw()
	if err != nil {
		return nil, c.explain(err)
	}
	var info version.Info
	if err := json.Unmarshal(body, &info); err != nil || info.GitVersion == "" {
		return nil, fmt.Errorf("%s is not a Kubernetes API server; check the server address in the kubeconfig", c)
	}
	return &info, nil
}

// explain turns a connection error into one that says what the user can do.
func (c *Client) explain(err error) error {
	var (
		unknownCA x509.UnknownAuthorityError
		badName   x509.HostnameError
		expired   x509.CertificateInvalidError
		lookup    *net.DNSError
		request   *url.Error
		network   net.Error
	)
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case apierrors.IsUnauthorized(err):
		return fmt.Errorf("%s refuses the credentials of the user %q; authenticate again, or choose another context", c, c.target.user)
	case errors.As(err, &unknownCA), errors.As(err, &badName), errors.As(err, &expired):
		return fmt.Errorf("%s has a certificate that the kubeconfig does not trust: %w", c, err)
	case errors.As(err, &lookup):
		return fmt.Errorf("%s cannot be found: %w; check the context and the network connection", c, lookup)
	case errors.As(err, &request) && errors.As(err, &network):
		return fmt.Errorf("%s does not respond: %w; check that it is running and that the context is right", c, printable.KeepLines(request.Err))
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s does not respond within %s; check that it is running and that the context is right", c, reachTimeout)
	default:
		return fmt.Errorf("%s: %w", c, printable.KeepLines(err))
	}
}

// warnings passes on the API server's warnings.
type warnings struct{ warn func(string) }

// HandleWarningHeaderWithContext implements rest.WarningHandlerWithContext.
func (w warnings) HandleWarningHeaderWithContext(ctx context.Context, code int, _, text string) {
	if code != 299 || text == "" {
		return
	}
	if warn, ok := ctx.Value(warnKey{}).(func(string)); ok {
		warn(text)
	} else if w.warn != nil {
		w.warn(text)
	}
}

type warnKey struct{}

// WithWarnings returns a context whose requests report warnings to warn instead of
// Options.Warn.
func WithWarnings(ctx context.Context, warn func(string)) context.Context {
	return context.WithValue(ctx, warnKey{}, warn)
}
