// Package injector is the service that adds the sidecar to pods. The API server
// calls it as a mutating webhook for every new pod; package inject decides what to
// change. The injector also writes its trust anchors into the webhook configuration.
package injector

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/security"
)

// stopDelay is how long the webhook still responds after the request to stop. The API
// server needs this time to notice that the replica is gone; a pod created meanwhile
// would start without a sidecar.
const stopDelay = 3 * time.Second

// webhookPart is the part of the service's health that is ready when the webhook
// configuration trusts the injector.
const webhookPart = "webhook configuration"

// Main runs the injector; see service.Run.
func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	return serve(ctx, args, env, stdout, stderr, func() { time.Sleep(stopDelay) })
}

// serve is Main. After the request to stop, the webhook responds until linger returns.
func serve(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer, linger func()) error {
	return service.Run(ctx, service.Options{
		Name: "injector", About: "The injector adds the sidecar to pods.",
		Args: args, Env: env, Stdout: stdout, Stderr: stderr,
	}, func(fs *pflag.FlagSet) service.Body {
		port := service.Port(fs, "port", 4000, "port of the webhook")
		address := fs.String("listen-address", "", "address of the webhook (default: all addresses)")
		scheduler := fs.Bool("scheduler-enabled", true, "pass the address of the scheduler to sidecars")
		kubeconfig := fs.String("kubeconfig", "", "kubeconfig file of the cluster (default: the pod's service account)")
		return func(ctx context.Context, p *service.Process) error {
			o, err := optionsFrom(env)
			if err != nil {
				return err
			}
			o.settings.Scheduler = *scheduler
			config, err := kubeapi.Config(*kubeconfig, "")
			if err != nil {
				return service.Usagef("%v", err)
			}
			return run(ctx, p, o, config, *address, *port, linger)
		}
	})
}

// run starts all parts of the injector. The first error stops them all.
func run(ctx context.Context, p *service.Process, o *options, config *rest.Config, address string, port int, linger func()) error {
	cluster, err := newCluster(config, o.settings.Namespace)
	if err != nil {
		return err
	}
	id := security.ID{TrustDomain: o.settings.TrustDomain, Namespace: o.settings.Namespace, AppID: security.Injector}
	identity, err := p.Identity(id, o.sentryAddress, o.anchorsFile, true)
	if err != nil {
		return err
	}
	l, err := freeport.Listen(address, port, "--port")
	if err != nil {
		return err
	}
	reconciler := newReconciler(p, cluster, identity.Anchors(), o.settings)
	recorder := newRecorder(cluster, p.Log)
	serverConfig := security.OpenServerConfig(identity)
	if o.clientCAs != nil {
		serverConfig.ClientAuth, serverConfig.ClientCAs = tls.RequireAndVerifyClientCert, o.clientCAs
	}
	identity.AcceptProbes(serverConfig)
	hook := &webhook{
		log: p.Log, metrics: newMetrics(p.Metrics), requesters: o.requesters,
		settings: reconciler.Settings, record: recorder.record, allowsJoining: cluster.allowsJoining, hasLimitRange: cluster.hasLimitRange,
		components: func(ctx context.Context, pod *corev1.Pod) ([]inject.Component, error) {
			return cluster.containers(ctx, pod, o.clientCAs != nil)
		},
	}
	mux := http.NewServeMux()
	mux.Handle("POST /mutate", hook)

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return p.RunIdentity(ctx, identity) })
	g.Go(func() error { return reconciler.run(ctx) })
	g.Go(func() error {
		awaitExtension(ctx, identity)
		return nil
	})
	g.Go(func() error { return recorder.run(ctx) })
	g.Go(func() error {
		serving, end := context.WithCancel(context.WithoutCancel(ctx))
		defer end()
		defer context.AfterFunc(ctx, func() {
			linger()
			end()
		})()
		return service.ServeHTTPS(serving, l, mux, serverConfig)
	})
	p.Log.Info(fmt.Sprintf("the webhook is listening on %s", l.Addr()))
	p.Ready()
	return g.Wait()
}
