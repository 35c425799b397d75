package sidecar

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/svid"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	// operatorPing is how often the connection to the operator is tested.
	operatorPing = 30 * time.Second
	// operatorPatience limits the time to read all resources.
	operatorPatience = 30 * time.Second
	// builtinSecretStore is the name of the secret store that every sidecar in
	// Kubernetes has.
	builtinSecretStore = "kubernetes"
)

// identity is the sidecar's identity for the control plane and, with mTLS, for other
// sidecars. It lives as long as the process.
type identity struct {
	provider *security.Provider
	// mtls is set if connections between sidecars use TLS too.
	mtls bool
	// svids gives the identity to the drivers of components.
	svids *svid.Source

	mu      sync.Mutex
	renewal chan struct{} // closed and replaced when there is a new certificate
}

// newIdentity returns nil if the sidecar needs no certificate. In Kubernetes the operator always
// requires one. start requests the certificate.
func (s *Sidecar) newIdentity() (*identity, error) {
	o := s.o
	if !o.needsIdentity() {
		return nil, nil //nolint:nilnil // nil means plain text
	}
	anchors, err := security.NewAnchors([]byte(o.TrustAnchors))
	if err != nil {
		return nil, fmt.Errorf("environment variable DAPR_TRUST_ANCHORS: %w", err)
	}
	token, err := security.FindToken(s.lookupEnv, o.Mode == ModeKubernetes)
	if err != nil {
		return nil, err
	}
	namespace := o.Namespace
	if namespace == "" {
		namespace = "default"
	}
	i := &identity{mtls: o.EnableMTLS, renewal: make(chan struct{})}
	count := countCertificates(s.metrics)
	i.provider, err = security.NewProvider(security.Options{
		ID:            security.ID{TrustDomain: security.DefaultTrustDomain, Namespace: namespace, AppID: o.AppID},
		Sentry:        s.controlPlane(security.Sentry),
		SentryAddress: o.SentryAddress, Anchors: anchors, Token: token, JWTAudiences: o.JWTAudiences,
		Log: telemetry.Scope(s.base, "dapr.runtime.security"),
		Renewed: func(err error) {
			count(err)
			s.reportExpired(anchors)
			if err == nil {
				i.announceRenewal()
			}
		},
	})
	if err != nil {
		return nil, err
	}
	i.svids = svid.New(i.provider)
	return i, nil
}

// reportExpired explains why requests for a certificate fail if the sidecar has missed a renewal of the authority.
func (s *Sidecar) reportExpired(anchors *security.Anchors) {
	if !slices.ContainsFunc(anchors.Certificates(), func(c *x509.Certificate) bool { return time.Now().Before(c.NotAfter) }) {
		s.log.Error("all root certificates of this sidecar have expired: delete its pod or, self-hosted, start it again with the current roots in DAPR_TRUST_ANCHORS")
	}
}

func (i *identity) announceRenewal() {
	i.mu.Lock()
	defer i.mu.Unlock()
	close(i.renewal)
	i.renewal = make(chan struct{})
}

// nextRenewal returns a channel that is closed when the current certificate has been replaced. It is nil without
// an identity.
func (i *identity) nextRenewal() <-chan struct{} {
	if i == nil {
		return nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.renewal
}

// forDrivers returns nil without an identity.
func (i *identity) forDrivers() *svid.Source {
	if i == nil {
		return nil
	}
	return i.svids
}

// controlPlane returns the id of a service of the control plane.
func (s *Sidecar) controlPlane(service string) security.ID {
	return security.ID{TrustDomain: s.o.ControlPlaneTrustDomain, Namespace: s.o.ControlPlaneNamespace, AppID: service}
}

// start waits for the first certificate. The certificate is renewed until the
// context ends.
func (i *identity) start(ctx context.Context, s *Sidecar) error {
	s.log.Info("waiting for a certificate from the certificate authority at " + s.o.SentryAddress)
	s.reportExpired(i.provider.Anchors())
	ended := make(chan error, 1)
	go func() { ended <- i.provider.Run(ctx) }()
	select {
	case <-i.provider.Ready():
		s.log.Info("this sidecar is " + i.provider.ID().String())
		return nil
	case err := <-ended:
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the process ends
		}
		return err
	}
}

// server returns the credentials for the server that other sidecars call. Nil
// means plain text.
func (i *identity) server() credentials.TransportCredentials {
	if i == nil || !i.mtls {
		return nil
	}
	return i.provider.ServerCredentials()
}

// peers returns the credentials for calls to other sidecars. Nil means plain
// text.
func (i *identity) peers() func(peer.Target) credentials.TransportCredentials {
	if i == nil || !i.mtls {
		return nil
	}
	return func(t peer.Target) credentials.TransportCredentials {
		namespace := t.Namespace
		if namespace == "" { // the default is the caller's namespace
			namespace = i.provider.ID().Namespace
		}
		return i.provider.ClientCredentials(security.App(namespace, t.AppID))
	}
}

// operator returns the source of resources in Kubernetes, and its connection,
// which the caller closes.
func (s *Sidecar) operator() (source, *grpc.ClientConn, error) {
	o := s.o
	if len(o.ConfigPaths) > 1 {
		return nil, nil, fmt.Errorf("--config %q: in Kubernetes it is the name of one Configuration", o.ConfigPaths)
	}
	operator := s.identity.provider.ClientCredentials(security.Exactly(s.controlPlane(security.Operator)))
	conn, err := grpc.NewClient(o.ControlPlaneAddress,
		grpc.WithTransportCredentials(deadpeer.Credentials(operator)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: operatorPing, Timeout: operatorPing}),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
	)
	if err != nil {
		return nil, nil, fmt.Errorf("--control-plane-address %q: %w", o.ControlPlaneAddress, err)
	}
	namespace := s.identity.provider.ID().Namespace // the operator allows no other
	from := &resource.Operator{
		Client: operatorv1.NewOperatorClient(conn), Namespace: namespace, Filter: resource.Filter{AppID: o.AppID, Namespace: namespace},
	}
	if len(o.ConfigPaths) == 1 {
		from.Configuration = o.ConfigPaths[0]
	}
	return from, conn, nil
}
