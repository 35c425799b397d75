// Package schedulerservice is the scheduler as a service of the control plane, with its record in etcd or PostgreSQL.
//
// One replica leads: it has all jobs in memory and fires them. The others forward every call to it, and one of
// them takes over when the leader's lease ends.
package schedulerservice

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/controlplane/backup"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/scaling"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
)

// Main runs the scheduler; see service.Run.
func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	if len(args) > 0 && args[0] == "backup" {
		return backup.Main(ctx, args[1:], env, stdout, stderr)
	}
	if len(args) > 0 && args[0] == "check-postgresql" {
		err := checkPostgreSQL(ctx, args[1:], env, stdout)
		if err != nil {
			fmt.Fprintln(stderr, err)
		}
		return err
	}
	return service.Run(ctx, service.Options{
		Name: "scheduler", About: `The scheduler keeps jobs and reminders, and fires them at their times. "scheduler backup --help" describes its backup.`,
		Args: args, Env: env, Stdout: stdout, Stderr: stderr,
	}, func(fs *pflag.FlagSet) service.Body {
		o := defineFlags(fs)
		return func(ctx context.Context, p *service.Process) error {
			if err := o.validate(env); err != nil {
				return err
			}
			return run(ctx, p, o)
		}
	})
}

// A replica is the parts of one process.
type replica struct {
	*service.Process
	options  *options
	identity *security.Provider // nil without TLS
	router   *router
	engine   *scheduler.Scheduler
	// store is etcd or postgresql.
	store      store
	etcd       *etcdstore.Store
	postgresql *pgstore.Store
	// cluster is nil outside Kubernetes, and in a pod without a token.
	cluster    *kubeapi.Client
	promotions chan chan<- error
	gate       importGate
	adminPort  int
}

// run starts all parts of the scheduler. The first error stops them all.
func run(ctx context.Context, p *service.Process, o *options) error {
	r := &replica{Process: p, options: o, promotions: make(chan chan<- error)}
	if o.tls {
		var err error
		id := security.ID{TrustDomain: o.trustDomain, Namespace: o.namespace, AppID: security.Scheduler}
		if r.identity, err = p.Identity(id, o.sentryAddress, o.anchorsFile, o.kubernetes()); err != nil {
			return err
		}
	}
	l, err := freeport.Listen(o.address, *o.port, "--port")
	if err != nil {
		return err
	}
	defer l.Close()
	adminListener, err := r.listenForAdmin()
	if err != nil {
		return err
	}
	defer adminListener.Close()
	r.adminPort = freeport.Port(adminListener)
	for _, dir := range daprsDirectories(o.member.Folder) {
		r.warnOfDaprsJobs("the directory " + dir)
	}
	var scalerListener net.Listener
	if *o.scalerPort != 0 {
		if scalerListener, err = freeport.Listen(o.address, *o.scalerPort, "--scaler-port"); err != nil {
			return err
		}
		defer scalerListener.Close()
	}

	address := net.JoinHostPort(o.host(p.Env), strconv.Itoa(freeport.Port(l)))
	self := etcdstore.Candidate{ID: o.id, Address: address, Broadcast: cmp.Or(o.broadcast, address), Secret: rand.Text()}
	r.router = newRouter(p, self, r.identity)
	p.Metrics.MustRegister(prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "dapr_scheduler_expected_replicas", Help: "Number of replicas in --etcd-initial-cluster, also with PostgreSQL."},
		func() float64 { return float64(len(o.member.Peers)) }))
	r.newStores(self)
	r.router.holdsLease = r.store.Leads
	r.engine = scheduler.New(r.store, scheduler.Options{
		Log: p.Log, Metrics: p.Metrics, Authorize: r.router.authorize, GuardReminders: o.tls,
		MaxMemory: o.maxMemory.bytes, MaxNamespaceMemory: o.maxNamespaceMemory.bytes, Notes: r.store, HasScaler: scalerListener != nil,
		WakeAfterRestore: o.wakeAfterRestore,
		WakesOnCall: func(ctx context.Context, namespace, appID string) (bool, error) {
			return scaling.WakesOnCall(ctx, r.store, namespace, appID)
		},
	})
	server, admin := r.servers()

	if o.kubernetes() {
		if r.cluster, err = o.connectCluster(); err != nil && o.kubeconfig != "" {
			return err
		} else if err != nil {
			p.Log.Warn("The jobs of deleted namespaces will stay, and a loss of all jobs would go unnoticed, because the cluster cannot be reached", "error", err)
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	// Jobs in the user's database outlive their namespace, like the state beside them.
	if r.cluster != nil && o.watchNamespaces && o.kind() == schedulerapi.StoreEtcd {
		g.Go(func() error { return r.watchNamespaces(ctx) })
	}
	if r.cluster != nil && p.Env.Get(importingVariable) != "" {
		r.gate.closed.Store(true)
		g.Go(func() error { r.awaitImport(ctx); return nil })
	}
	if p.Env.Get("GOGC") == "" {
		g.Go(func() error { r.limitGarbage(ctx); return nil })
	}
	if o.tls {
		g.Go(func() error { return p.RunIdentity(ctx, r.identity) })
	}
	g.Go(func() error {
		defer r.router.stop()
		return r.campaign(ctx)
	})
	g.Go(func() error { return service.ServeGRPC(ctx, l, server) })
	g.Go(func() error { return service.ServeGRPC(ctx, adminListener, admin) })
	if scalerListener != nil {
		g.Go(func() error { return r.serveScaler(ctx, scalerListener) })
	}
	p.Log.Info(fmt.Sprintf("scheduler %q is listening on %s, and for dapr scheduler on %s", o.id, l.Addr(), adminListener.Addr()))
	p.Ready()
	return g.Wait()
}

func (r *replica) listenForAdmin() (net.Listener, error) {
	l, err := freeport.Listen("127.0.0.1", *r.options.adminPort, "--admin-port")
	if errors.Is(err, freeport.ErrInUse) && !r.options.flags.Changed("admin-port") {
		// Dapr has no such port, so scripts that start several schedulers on one machine do not set it.
		if *r.options.port != *r.options.adminPort { // many Compose files have --port 50007
			r.Log.Warn(fmt.Sprintf("the admin port is not the default one: %v", err))
		}
		return freeport.Listen("127.0.0.1", 0, "--admin-port")
	}
	return l, err
}

// servers returns the server for sidecars and replicas, and the one for loopback.
func (r *replica) servers() (public, admin *grpc.Server) {
	options := append(scheduler.ServerOptions(),
		grpc.ChainUnaryInterceptor(r.gate.unary, r.router.guardAdmin, r.router.unary), grpc.ChainStreamInterceptor(r.gate.stream, r.router.stream))
	if r.identity != nil {
		options = append(options, grpc.Creds(r.identity.ServerCredentials()))
	}
	public = grpc.NewServer(options...)
	schedulerv1.RegisterSchedulerServer(public, server{r.engine, r.router})
	schedulerapi.RegisterAdmin(public, r.engine.Admin())
	schedulerapi.RegisterPermits(public, r.engine.Hold)
	r.engine.RegisterEntries(public)
	schedulerapi.RegisterNotes(public, r.store, r.router.authorize, r.engine)
	scaling.RegisterWakeup(public, r.store, r.router.authorize, r.engine.Watched)
	schedulerapi.RegisterReports(public, r.engine.Demand())
	schedulerapi.RegisterDemand(public, r.engine.Demand())

	toLeader := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if schedulerapi.ServiceOf(info.FullMethod) == schedulerapi.ReplicaService {
			return handler(ctx, req)
		}
		r.router.awaitLeader(ctx) // unlike a sidecar, a command does not repeat its call
		return r.router.unary(ctx, req, info, handler)
	}
	admin = grpc.NewServer(append(scheduler.ServerOptions(), grpc.UnaryInterceptor(toLeader))...)
	schedulerapi.RegisterReplica(admin, r.promote)
	schedulerapi.RegisterAdmin(admin, r.engine.Admin())
	schedulerapi.RegisterDemand(admin, r.engine.Demand())
	return public, admin
}

// withEtcd starts or reaches etcd, and calls use with its election. It calls use again after a restart of the embedded etcd.
func (r *replica) withEtcd(ctx context.Context, use func(context.Context, election) error) error {
	o := r.options
	if !o.embed {
		client, err := r.connect(ctx)
		if err != nil {
			return err
		}
		var looking sync.WaitGroup
		defer looking.Wait()
		defer client.Close()
		looking.Go(func() { r.lookForDaprsKeys(client.Ctx(), client) })
		return use(ctx, func(ctx context.Context, lead func(context.Context) error) error {
			return r.etcd.Campaign(ctx, client, nil, lead)
		})
	}
	if !freeport.IsLoopback(o.tuning.clientAddress) {
		r.Log.Warn("flag --etcd-client-listen-address has no effect: etcd's port has no authentication, and stays on loopback")
	}
	r.Metrics.MustRegister(etcdmember.Metrics{})
	config := o.member
	setGauges := spaceGauges(r.Metrics)
	config.Space = func(used, room int64) {
		setGauges(used, room)
		r.engine.SetRoom(room)
	}
	config.Identity, config.Log, config.Wait, config.Promotions = r.identity, r.Log, r.router.wait, r.promotions
	config.Restart = restart
	// After a move to PostgreSQL, a member that is scaled down would wait in vain for the others to remove it.
	if r.cluster != nil && o.kind() == schedulerapi.StoreEtcd {
		config.Wanted = r.wantedPods
	}
	return etcdmember.Run(ctx, config, func(ctx context.Context, m *etcdmember.Member) error {
		err := r.etcd.MarkForced(ctx, m.Client, o.tuning.forceNew)
		if m.Promoted {
			err = r.etcd.MarkNew(ctx, m.Client)
		}
		if err != nil && (m.Promoted || o.tuning.forceNew) { // otherwise the next member that starts tries it
			r.Log.Warn(`The sidecars cannot learn that timers may be missing: run "dapr workflow recover --all" for each app`, "error", err)
		}
		return use(ctx, func(ctx context.Context, lead func(context.Context) error) error {
			return r.etcd.Campaign(ctx, m.Client, m, lead)
		})
	})
}

// lead is one term.
func (r *replica) lead(ctx context.Context) error {
	r.router.wait(errors.New("this scheduler is loading the jobs"))
	ctx, end := context.WithCancel(ctx)
	var loading sync.WaitGroup
	defer loading.Wait()
	defer end()
	loading.Go(func() {
		if r.engine.WaitReady(ctx) == nil {
			r.router.lead()
			if r.cluster != nil {
				loading.Go(func() { r.reportLoss(ctx) })
			}
			<-ctx.Done()
			r.router.wait(errors.New("this scheduler is stepping down"))
		}
	})
	return r.engine.Run(ctx)
}
