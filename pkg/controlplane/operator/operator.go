// Package operator is the service that gives sidecars in Kubernetes their resources
// and sends them every change. It also maintains a Kubernetes Service for every app,
// and replaces pods that were created without their sidecar.
package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

type options struct {
	namespace        string // of the control plane
	configuration    string
	watchNamespace   string // empty: all namespaces
	watchInterval    time.Duration
	watchOnce        bool
	restartsPerMin   int
	noLeaderElection bool
	lease            leaseTimes
	noServices       bool
	rollouts         bool
	patchLabels      bool
	anchorsFile      string
	port             int
	address          string
	webhookPort      int
	webhookAddress   string
	webhooks         bool
}

// resourcesPart is the part of the service's health that is ready when all resources
// have been read.
const resourcesPart = "resources"

// Main runs the operator; see service.Run.
func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	return service.Run(ctx, service.Options{
		Name: "operator", About: "The operator gives sidecars in Kubernetes their resources.",
		Args: args, Env: env, Stdout: stdout, Stderr: stderr,
	}, func(fs *pflag.FlagSet) service.Body {
		o := options{namespace: env.Get("NAMESPACE"), webhooks: env.Get("ENABLE_WEBHOOKS") != "false", lease: operatorLease}
		fs.StringVar(&o.configuration, "config", "daprsystem", "name of the control plane's Configuration")
		interval := fs.String("watch-interval", "0", "how often to replace pods that miss their sidecar: a duration of at least 1s, once, or 0 for never")
		fs.IntVar(&o.restartsPerMin, "max-pod-restarts-per-minute", 20, "how many of these pods to replace per minute")
		fs.BoolVar(&o.noLeaderElection, "disable-leader-election", false, "maintain services and replace pods without a leader election")
		fs.BoolVar(&o.noServices, "disable-service-reconciler", false, "do not maintain a Service for every app")
		fs.Duration("cache-sync-period", 0, "no effect: the operator does not repeat events")
		fs.StringVar(&o.watchNamespace, "watch-namespace", "", "only serve apps in this namespace (default: all namespaces)")
		fs.BoolVar(&o.rollouts, "enable-argo-rollout-service-reconciler", false, "also maintain Services for Argo Rollouts")
		fs.BoolVar(&o.patchLabels, "watchdog-can-patch-pod-labels", false, "label pods that have their sidecar, so that they are not checked again")
		fs.StringVar(&o.anchorsFile, "trust-anchors-file", "/var/run/secrets/dapr.io/tls/ca.crt", "PEM file of the roots to trust")
		port := service.Port(fs, "port", 6500, "port for sidecars")
		fs.StringVar(&o.address, "listen-address", "", "address for sidecars (default: all addresses)")
		webhookPort := service.Port(fs, "webhook-server-port", 19443, "port of the conversion webhook")
		fs.StringVar(&o.webhookAddress, "webhook-server-listen-address", "", "address of the conversion webhook (default: all addresses)")
		kubeconfig := fs.String("kubeconfig", "", "kubeconfig file of the cluster (default: the pod's service account)")
		return func(ctx context.Context, p *service.Process) error {
			o.port, o.webhookPort = *port, *webhookPort
			if err := o.parseInterval(*interval); err != nil {
				return err
			}
			if o.namespace == "" {
				return service.Usagef("environment variable NAMESPACE is missing: set it to the control plane's namespace, such as dapr-system")
			}
			config, err := kubeapi.Config(*kubeconfig, "")
			if err != nil {
				return service.Usagef("%v", err)
			}
			return run(ctx, p, o, config)
		}
	})
}

func (o *options) parseInterval(s string) error {
	if s == "once" {
		o.watchOnce = true
		return nil
	}
	if s == "0" || s == "" {
		return nil
	}
	d, err := schedule.ParseDuration(s)
	if err != nil || d < time.Second {
		return service.Usagef("--watch-interval %q: use a duration of at least 1s, once, or 0 for never", s)
	}
	o.watchInterval = d
	return nil
}

// run starts all parts of the operator. The first error stops them all.
func run(ctx context.Context, p *service.Process, o options, config *rest.Config) error {
	c, err := connect(config, o.watchNamespace)
	if err != nil {
		return err
	}
	identity, err := newIdentity(ctx, p, o, c)
	if err != nil {
		return err
	}
	api, err := freeport.Listen(o.address, o.port, "--port")
	if err != nil {
		return err
	}
	server := grpc.NewServer(
		grpc.Creds(identity.ServerCredentials()),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute}),
	)
	resources := newResources(c, p.Log)
	g, ctx := errgroup.WithContext(ctx)
	operatorv1.RegisterOperatorServer(server, &operatorServer{resources: resources, log: p.Log, end: ctx})

	p.Health.Set(resourcesPart, "not read yet")
	complete := make(chan struct{})
	g.Go(func() error { return p.RunIdentity(ctx, identity) })
	g.Go(func() error {
		return resources.run(ctx, func(missing string) {
			p.Health.Set(resourcesPart, missing)
			if missing == "" {
				close(complete)
			}
		})
	})
	g.Go(func() error {
		select {
		case <-identity.Ready():
		case <-ctx.Done():
			return nil
		}
		select {
		case <-complete:
		case <-ctx.Done():
			return nil
		}
		return service.ServeGRPC(ctx, api, server)
	})
	if o.webhooks {
		l, err := freeport.Listen(o.webhookAddress, o.webhookPort, "--webhook-server-port")
		if err != nil {
			return err
		}
		mux := http.NewServeMux()
		mux.HandleFunc("POST /convert", convert)
		g.Go(func() error { return service.ServeHTTPS(ctx, l, mux, security.OpenServerConfig(identity)) })
		g.Go(func() error { return keepConversion(ctx, c, o.namespace, identity.Anchors(), p.Log) })
	}
	g.Go(func() error { return lead(ctx, c, o, p, leaderWork(c, o, p)) })
	p.Log.Info(fmt.Sprintf("the operator is listening on %s", api.Addr()))
	p.Ready()
	return g.Wait()
}

// leaderWork returns the work that only one replica may do at a time. Everything else runs without the lease.
func leaderWork(c *cluster, o options, p *service.Process) func(context.Context) {
	metrics, watchdog := newServiceMetrics(p.Metrics), newWatchdog(c, o, p.Log)
	return func(ctx context.Context) {
		var parts sync.WaitGroup
		if !o.noServices {
			parts.Go(func() { newServices(c, o, p.Log, metrics).run(ctx) }) // an informer runs only once
		}
		parts.Go(func() { watchdog.run(ctx) })
		<-ctx.Done()
		parts.Wait()
	}
}

// newIdentity returns the operator's certificate provider. The control plane's
// Configuration has the address of the certificate authority.
func newIdentity(ctx context.Context, p *service.Process, o options, c *cluster) (*security.Provider, error) {
	config, err := c.configuration(ctx, p, o.namespace, o.configuration)
	if err != nil {
		return nil, err
	}
	for _, mistake := range config.Warnings {
		p.Log.Warn("Configuration " + mistake.Error())
	}
	mtls := config.Spec.MTLS
	id := security.ID{TrustDomain: cmp.Or(mtls.ControlPlaneTrustDomain, "cluster.local"), Namespace: o.namespace, AppID: security.Operator}
	return p.Identity(id, cmp.Or(mtls.SentryAddress, fmt.Sprintf("dapr-sentry.%s.svc:443", o.namespace)), o.anchorsFile, true)
}
