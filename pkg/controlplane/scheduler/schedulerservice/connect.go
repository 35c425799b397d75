package schedulerservice

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	dialTimeout = 5 * time.Second
	// pingTimeout also limits unacknowledged data. It must leave time to renew the lease with another member.
	pingTimeout = 3 * time.Second
)

// connect returns a client of the user's etcd. It waits for an etcd that does not respond.
func (r *replica) connect(ctx context.Context) (*clientv3.Client, error) {
	o := r.options
	secure, err := o.etcdTLS()
	if err != nil {
		return nil, err
	}
	// The client must outlive ctx for the last writes, but its first call must not.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, end)()
	for warned := false; ; warned = true {
		client, err := clientv3.New(clientv3.Config{
			Context: life, Endpoints: o.endpoints, Username: o.username, Password: o.password, TLS: secure,
			DialTimeout: dialTimeout, DialKeepAliveTime: deadpeer.ClientPingAfter, DialKeepAliveTimeout: pingTimeout,
			MaxCallSendMsgSize: schedulerapi.MaxRequestSize, Logger: etcdmember.Logger(ctx, r.Log),
		})
		switch {
		case err == nil:
			return client, nil
		case errors.Is(err, rpctypes.ErrAuthFailed):
			return nil, fmt.Errorf("etcd refuses the user %q: check --etcd-client-username and --etcd-client-password", o.username)
		}
		err = fmt.Errorf("etcd does not respond; check --etcd-client-endpoints %s and the certificates: %w", strings.Join(o.endpoints, ","), err)
		r.router.wait(err)
		if !warned && ctx.Err() == nil {
			r.Log.Warn("Waiting for etcd", "error", err)
		}
		if !backoff.Sleep(ctx, time.Second) {
			return nil, ctx.Err()
		}
	}
}

// etcdTLS returns nil if the user's etcd has no TLS.
func (o *options) etcdTLS() (*tls.Config, error) {
	hasScheme := func(scheme string) bool {
		return slices.ContainsFunc(o.endpoints, func(e string) bool { return strings.HasPrefix(e, scheme+"://") })
	}
	switch wanted := o.caFile != "" || o.certFile != "" || hasScheme("https"); {
	case !wanted:
		return nil, nil
	case hasScheme("http"):
		return nil, errors.New("--etcd-client-endpoints has http beside https or certificates: use https for all")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.caFile != "" {
		roots, err := textfile.Read(o.caFile)
		if err != nil {
			return nil, fmt.Errorf("--etcd-client-ca-file: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(roots) {
			return nil, fmt.Errorf("--etcd-client-ca-file %q has no certificate in PEM", o.caFile)
		}
	}
	if o.certFile != "" {
		// Each connection reads the files, which may be renewed.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := security.LoadKeyPair(o.certFile, o.keyFile)
			return &pair, err
		}
		if _, err := config.GetClientCertificate(nil); err != nil {
			return nil, fmt.Errorf("--etcd-client-cert-file and --etcd-client-key-file: %w", err)
		}
	}
	return config, nil
}
