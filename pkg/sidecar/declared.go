package sidecar

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/invoke"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/sidecar/opener"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// openTimeout limits the time to resolve the references of a resource, to open an HTTP endpoint,
// and to apply reloaded settings.
const openTimeout = 5 * time.Second

// declaredIn returns the resources that the sidecar opens: components, HTTP
// endpoints and MCP servers.
func (s *Sidecar) declaredIn(set *resource.Settings) []opener.Resource {
	var all []opener.Resource
	for _, c := range resource.Select[*resource.Component](set.Resources) {
		all = append(all, s.declaredComponent(c))
	}
	for _, e := range resource.Select[*resource.HTTPEndpoint](set.Resources) {
		all = append(all, s.declaredEndpoint(e))
	}
	for _, m := range resource.Select[*resource.MCPServer](set.Resources) {
		all = append(all, s.declaredMCPServer(m))
	}
	return all
}

func (s *Sidecar) declaredComponent(c *resource.Component) opener.Resource {
	spec := specOf(c)
	owner := s.owners[spec.Category()]
	shown := spec
	shown.Version = c.Spec.Version // without the default
	d := opener.Resource{
		Target: componentTarget(c.Name()), Label: spec.LogName(), Content: []any{c.Spec, c.Auth, c.Namespace(), s.lacksBroker(c)}, Owner: owner, Spec: shown,
		SecretStore: componentTarget(c.SecretStore(s.defaultSecretStore())), Optional: c.Spec.IgnoreErrors,
		NotOpen: func(reason error) { owner.NotOpen(c.Name(), reason) },
		Close:   func(ctx context.Context) error { return owner.Close(ctx, c.Name()) },
	}
	var renewed <-chan struct{} // nil unless the open driver keeps its certificate
	warnOfPodStorage := s.podStorageWarning(c)
	passwords := missingPasswords{component: c, warn: func(text string) {
		s.log.Warn(fmt.Sprintf("Component %s %s: add the secret, or remove the setting", spec.LogName(), text))
	}}
	d = s.withRotation(d, func(ctx context.Context, env resource.Env) error {
		ctx = s.attachMock(ctx, c, &env)
		passwords.begin(&env)
		resolveCtx, cancel := context.WithTimeout(ctx, openTimeout)
		defer cancel()
		resolved, err := c.Resolve(resolveCtx, env)
		if err != nil {
			return err
		}
		if err := s.resolvePaths("Component "+spec.LogName(), resolved.Type, resolved.Metadata); err != nil {
			return err
		}
		warnOfPodStorage(resolved)
		resolved.Sockets = s.o.sockets()
		if catalog.Find(resolved.Type, resolved.Version) != nil { // a pluggable component has its own spellings
			spelling.RewriteDurations(resolved.Metadata)
		}
		openCtx, cancel := context.WithTimeout(ctx, resolved.InitTimeout)
		defer cancel()
		renewed = nil
		if keepsCertificate(resolved) {
			renewed = s.identity.nextRenewal()
		}
		secrets := resolved.Hider() // before the driver can change the settings
		release := s.o.processors.hold()
		defer release()
		return passwords.explain(secrets.Err(s.openAsApp(openCtx, owner, resolved)))
	})
	secretChanged := d.WaitStale
	d.WaitStale = func(ctx context.Context) bool {
		if renewed == nil {
			return secretChanged(ctx)
		}
		return s.waitForRenewal(ctx, d.Label, renewed, secretChanged)
	}
	return d
}

func componentTarget(name string) string {
	if name == "" {
		return ""
	}
	return "component " + name
}

// specOf returns the name, type and version of a component, with its default
// version.
func specOf(c *resource.Component) component.Spec {
	spec := component.Spec{Name: c.Name(), Type: c.Spec.Type, Version: c.Spec.Version}
	if spec.Version == "" {
		spec.Version = "v1"
	}
	return spec
}

func (s *Sidecar) declaredEndpoint(e *resource.HTTPEndpoint) opener.Resource {
	d := opener.Resource{
		Target: "HTTP endpoint " + e.Name(), Label: e.Name() + " (HTTPEndpoint)", Content: []any{e.Spec, e.Auth},
		SecretStore: componentTarget(e.SecretStore(s.defaultSecretStore())),
		// An endpoint has no ignoreErrors, and every app of the namespace gets one without scopes.
		Optional: s.o.Mode == ModeKubernetes,
		NotOpen:  func(reason error) { s.invoke.EndpointNotOpen(e.Name(), reason) },
		Close:    func(ctx context.Context) error { return s.invoke.CloseEndpoint(ctx, e.Name()) },
	}
	return s.withRotation(d, func(ctx context.Context, env resource.Env) error {
		ctx, cancel := context.WithTimeout(s.attachMock(ctx, e, &env), openTimeout)
		defer cancel()
		resolved, err := e.Resolve(ctx, env)
		if err != nil {
			return err
		}
		endpoint, err := endpointOf(resolved)
		if err != nil {
			return err
		}
		return s.invoke.OpenEndpoint(ctx, endpoint)
	})
}

// endpointOf converts a resolved resource for the invocation block.
func endpointOf(r resource.Endpoint) (invoke.Endpoint, error) {
	e := invoke.Endpoint{Name: r.Name, BaseURL: r.BaseURL, Headers: map[string]string{}}
	for name := range r.Header {
		e.Headers[name] = r.Header.Get(name)
	}
	if r.RootCA == "" && r.Certificate == "" && r.PrivateKey == "" && r.Renegotiation == "" {
		return e, nil
	}
	e.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	switch r.Renegotiation {
	case "OnceAsClient":
		e.TLS.Renegotiation = tls.RenegotiateOnceAsClient
	case "FreelyAsClient":
		e.TLS.Renegotiation = tls.RenegotiateFreelyAsClient
	}
	if r.RootCA != "" {
		e.TLS.RootCAs = x509.NewCertPool()
		if !e.TLS.RootCAs.AppendCertsFromPEM([]byte(r.RootCA)) {
			return e, fmt.Errorf("HTTP endpoint %s: clientTLS.rootCA holds no PEM certificate", r.Name)
		}
	}
	if r.Certificate != "" || r.PrivateKey != "" {
		pair, err := tls.X509KeyPair([]byte(r.Certificate), []byte(r.PrivateKey))
		if err != nil {
			return e, fmt.Errorf("HTTP endpoint %s: clientTLS.certificate and clientTLS.privateKey: %w", r.Name, err)
		}
		e.TLS.Certificates = []tls.Certificate{pair}
	}
	return e, nil
}
