package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const servicePort = 50000

// service is placement or the scheduler: one process after the other, at one address.
type service struct {
	world *world
	name  string
	ip    netip.Addr
	// open returns the gRPC server of a new process, which ends with ctx.
	open func(ctx context.Context, process *host) *grpc.Server

	mu      sync.Mutex
	process *host
	end     func()
	outages int
}

func (s *service) address() string { return netip.AddrPortFrom(s.ip, servicePort).String() }

func (s *service) current() *host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process
}

// start needs mu, unless it is the first.
func (s *service) start() {
	ctx, cancel := context.WithCancel(context.Background())
	process := s.world.net.add(s.name, s.ip)
	server, l := s.open(ctx, process), process.listen(servicePort)
	s.world.processes.Go(func() { _ = server.Serve(l) })
	s.process = process
	s.end = func() {
		process.kill()
		cancel()
		s.world.processes.Go(server.Stop)
	}
}

// kill ends the process. The next one starts when all who have killed it have called restart.
func (s *service) kill() (restart func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outages++
	s.end()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.outages--; s.outages == 0 {
			s.start()
		}
	}
}

func (w *world) openPlacement(ctx context.Context, process *host) *grpc.Server {
	server := grpc.NewServer(
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 2 * time.Second, Timeout: 3 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}))
	p := placement.NewServer(placement.Options{Log: w.logOf(process)})
	p.Register(server)
	context.AfterFunc(ctx, p.Close)
	return server
}

func (w *world) openScheduler(ctx context.Context, process *host) *grpc.Server {
	disk := schedulerDisk{w.schedulerData.Load(), w, process}
	s := scheduler.New(disk, scheduler.Options{
		Log: w.logOf(process), Address: w.scheduler.address(), Notes: disk, HasScaler: true, WakeAfterRestore: 5 * time.Minute,
		MaxMemory: w.settings.totalQuota, MaxNamespaceMemory: w.settings.namespaceQuota,
	})
	server := grpc.NewServer(append(scheduler.ServerOptions(), grpc.NumStreamWorkers(0), grpc.ChainUnaryInterceptor(w.noteRefusedRetention))...)
	s.Register(server, disk)
	w.processes.Go(func() { _ = s.Run(ctx) })
	w.leader.Store(s)
	return server
}

// schedulerDisk is the scheduler's data as one process reaches it.
type schedulerDisk struct {
	*storetest.Memory
	world   *world
	process *host
}

func (d schedulerDisk) Apply(ctx context.Context, changes []scheduler.Change) error {
	time.Sleep(d.world.noise.between(100*time.Microsecond, 5*time.Millisecond))
	d.process.whilePaused()
	if d.process.isDead() {
		return errors.New("the process has ended")
	}
	for _, c := range changes {
		verb := "stores"
		if c.Value == nil {
			verb = "deletes"
		}
		d.world.note(d.process.name, "%s %s", verb, strings.ReplaceAll(c.Key, "dapr.internal.", ""))
	}
	defer d.world.measureNamespaces()
	return d.Memory.Apply(ctx, changes)
}

// jobs returns the scheduler's list of all jobs and reminders.
func (w *world) jobs() (all []schedulerapi.Record) {
	for record, err := range schedulerapi.All(context.Background(), w.leader.Load().Admin(), schedulerapi.ListRequest{}) {
		if err != nil {
			panic(fmt.Sprint("the scheduler does not list its jobs: ", err))
		}
		all = append(all, record)
	}
	return all
}

// importNothing is an import of the jobs that the scheduler has already. It reports whether that has succeeded.
func (w *world) importNothing() bool {
	_, err := w.leader.Load().Admin().Import(context.Background(), schedulerapi.ImportRequest{})
	return err == nil && !w.scheduler.current().isDead()
}
