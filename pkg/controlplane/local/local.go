// Package local is the service that runs once for each user of a developer's machine. It
// has what apps would otherwise need other servers for: a message broker, an embedded Redis,
// a collector of traces, placement and the scheduler. "dapr run" starts it when an app needs it.
package local

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nkeys"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/boltstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// Main runs the service; see service.Run.
func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	// Listen only on this machine's loopback address.
	defaults := []string{"--healthz-listen-address=127.0.0.1", "--healthz-port=0", "--metrics-listen-address=127.0.0.1", "--enable-metrics=false"}
	return service.Run(ctx, service.Options{
		Name: "local", About: "Local has a message broker, the embedded Redis, placement and the scheduler, for the apps on a developer's machine. \"dapr run\" starts it.",
		Args: append(defaults, args...), Env: env, Stdout: stdout, Stderr: stderr,
	}, func(fs *pflag.FlagSet) service.Body {
		dir := fs.String("folder", "", "directory of the service's data (required)")
		idle := fs.Duration("idle", 10*time.Minute, "end when it was not used for this time")
		placementTimeout := fs.Duration("placement-timeout", 0, "how long placement waits for a silent sidecar (default: 5s for a heartbeat, 8s for an acknowledgement)")
		return func(ctx context.Context, p *service.Process) error {
			switch {
			case !filepath.IsAbs(*dir):
				return service.Usagef("--folder %q must be an absolute path, such as ~/.dapr/data/local", *dir)
			case *idle <= 0:
				return service.Usagef("--idle %s must be more than 0", *idle)
			case *placementTimeout != 0 && *placementTimeout < time.Second:
				return service.Usagef("--placement-timeout %s must be at least 1s", *placementTimeout)
			}
			return run(ctx, p, *dir, *idle, *placementTimeout)
		}
	})
}

func run(ctx context.Context, p *service.Process, dir string, idle, placementTimeout time.Duration) (err error) {
	release, err := localservice.Claim(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	lock, err := fileguard.New(fileguard.RestartLocalService(), fileguard.Target{Path: localservice.Lock(dir)})
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := disk.Check(dir, disk.Room); err != nil { // the broker would start without some of its data
		return err
	}

	last, err := localservice.Read(dir)
	if err != nil {
		p.Log.Warn(err.Error() + ": making a new one")
	}
	port, key, err := identity(last)
	if err != nil {
		return err
	}
	// Until the service is ready, nobody may call an address of the last one.
	if err := (localservice.Service{PID: os.Getpid(), Broker: last.Broker, BrokerKey: last.BrokerKey, Authority: last.Authority}).Write(dir); err != nil {
		return err
	}
	underTest := p.Env.Get(testapi.Env) != "" // nobody needs the data of a test after a power failure
	b, err := startBroker(ctx, filepath.Join(dir, "broker"), port, key, p.Log, brokerOptions{noSync: underTest})
	if err != nil {
		return err
	}
	defer b.close()
	seed, err := key.Seed()
	if err != nil {
		return err
	}
	now := localservice.Service{
		PID: os.Getpid(), API: p.Address.String(), Secret: rand.Text(), Broker: b.address(), BrokerKey: string(seed), Authority: last.Authority,
		Hosts: []string{localservice.Placement, localservice.Scheduler},
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	store, err := traces.Open(filepath.Join(dir, "traces"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	l := &local{broker: b, traces: store, dir: dir, lock: lock, started: time.Now(), used: time.Now(), servers: make(map[int]portServer), ending: ctx.Done(), log: p.Log}
	leave, err := l.joinTest(p.Env.Get(testapi.Env))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, leave()) }()
	if l.test != nil && placementTimeout == 0 {
		placementTimeout = testPlacementTimeout
	}
	defer l.end()
	p.Handle("GET /status", l.authorized(now.Secret, l.status))
	p.Handle("GET /use", l.authorized(now.Secret, l.use))
	p.Handle("PUT /redis/{port}", l.authorized(now.Secret, l.serve(func(port int) (portServer, error) {
		return startRedis(localservice.RedisData(dir, port), port, p.Log, embeddedredis.Options{Now: l.test.Now, NoSync: underTest})
	})))
	p.Handle("PUT /traces/{port}", l.authorized(now.Secret, l.serve(func(port int) (portServer, error) { return startCollector(store, port, p.Log) })))
	p.Handle("DELETE /topics/{prefix}", l.authorized(now.Secret, b.handleDeleteTopics))
	ca := authority{ctx: ctx, p: p, dir: dir, description: now, virtualTime: l.test != nil}
	defer func() {
		stop()
		ca.ended.Wait()
	}()
	p.Handle("PUT /authority", l.authorized(now.Secret, ca.start))
	l.hosted = []*hosted{
		{name: localservice.Placement, open: func(s *grpc.Server) (func(), error) { return openPlacement(s, placementTimeout, p.Log), nil }},
		{
			name: localservice.Scheduler, options: scheduler.ServerOptions(),
			open: func(s *grpc.Server) (func(), error) { return l.openScheduler(ctx, s) },
		},
	}
	for _, h := range l.hosted {
		defer h.close()
		p.Handle("GET /"+h.name, l.authorized(now.Secret, l.connect(h)))
	}
	p.Handle("GET /api/v2/", l.authorized(now.Secret, store.API().ServeHTTP))
	p.Handle("POST /stop", l.authorized(now.Secret, func(http.ResponseWriter, *http.Request) { stop() }))
	if err := now.Write(dir); err != nil {
		return err
	}
	p.Ready()
	p.Log.Info("broker is listening on " + now.Broker)
	l.wait(ctx, idle)
	return nil
}

// identity returns the port and the key of the last broker, so that running sidecars connect
// again. If another program has taken the port, it returns 0 and a new key: that program may
// be another user's, and pretend to be one of the sidecars that now connect to it.
func identity(last localservice.Service) (port int, key nkeys.KeyPair, err error) {
	if _, text, err := net.SplitHostPort(last.Broker); err == nil {
		port, _ = strconv.Atoi(text) // the service has written it
		l, err := freeport.Listen("127.0.0.1", port, "")
		if err == nil {
			err = l.Close()
		}
		if key, keyErr := nkeys.FromSeed([]byte(last.BrokerKey)); err == nil && keyErr == nil {
			return port, key, nil
		}
	}
	key, err = nkeys.CreateUser()
	return 0, key, err
}

// local is the running service.
type local struct {
	broker  *broker
	traces  *traces.Store
	dir     string
	started time.Time
	ending  <-chan struct{}
	log     *slog.Logger
	hosted  []*hosted
	test    *testapi.Mode // nil outside "dapr test"
	// scheduler and its store of jobs are nil until a client has needed them.
	scheduler atomic.Pointer[scheduler.Scheduler]
	jobs      atomic.Pointer[boltstore.Store]
	// lock watches the file by which others know that the service runs.
	lock *fileguard.Guard

	mu       sync.Mutex
	users    int       // the number of running calls of use and connect
	used     time.Time // when it was last in use
	stopping bool
	servers  map[int]portServer // by port
	logged   []string           // the lost files that the log has
}

// portServer is an embedded server that apps or components expect on a port.
type portServer interface {
	// clients returns the number of clients that keep the service running.
	clients() int
	close() error
}

// authorized lets only requests with the secret through.
func (l *local) authorized(secret string, h http.HandlerFunc) http.Handler {
	want := []byte("Bearer " + secret)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), want) != 1 {
			http.Error(w, "the secret is missing or wrong", http.StatusUnauthorized)
			return
		}
		h(w, r)
	})
}

// use keeps the service running as long as the caller is connected. The response ends when the
// service does.
func (l *local) use(w http.ResponseWriter, r *http.Request) {
	if !l.count(1) {
		http.Error(w, "the service is stopping", http.StatusServiceUnavailable)
		return
	}
	defer l.count(-1)
	_ = http.NewResponseController(w).Flush() // an error ends the request
	select {
	case <-r.Context().Done():
	case <-l.ending:
	}
}

// count adds users, unless the service is stopping.
func (l *local) count(users int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopping = l.stopping || users > 0 && l.isSpent()
	if !l.stopping {
		l.users += users
	}
	return !l.stopping
}

// serve returns the handler that starts a server on a port, unless another program uses the port.
func (l *local) serve(start func(port int) (portServer, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { l.start(w, r, start) }
}

func (l *local) start(w http.ResponseWriter, r *http.Request, start func(port int) (portServer, error)) {
	port, err := strconv.ParseUint(r.PathValue("port"), 10, 16)
	if err != nil || port == 0 {
		http.Error(w, "the port must be a number from 1 to 65535", http.StatusBadRequest)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n := int(port)
	if l.stopping {
		http.Error(w, "the service is stopping", http.StatusServiceUnavailable)
		return
	}
	if l.servers[n] != nil {
		respond(w, localservice.Server{})
		return
	}
	started, err := start(n)
	switch {
	case errors.Is(err, freeport.ErrInUse):
		respond(w, localservice.Server{})
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		l.servers[n] = started
		l.log.Info(fmt.Sprintf("%s on port %d", started, n))
		respond(w, localservice.Server{Started: true})
	}
}

// closeServers frees the ports for real servers. The data is kept.
func (l *local) closeServers() {
	for port, s := range l.servers {
		if err := s.close(); err != nil {
			l.log.Error(fmt.Sprintf("close the %s", s), "error", err)
		}
		delete(l.servers, port)
	}
}

func (l *local) status(w http.ResponseWriter, _ *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	respond(w, localservice.Status{
		Version: version.Version(), Started: l.started, Clients: l.clients(), Messages: l.broker.messages(),
		Redis: portsOf[*embeddedRedis](l.servers), Traces: portsOf[*collector](l.servers), Hosted: running(l.hosted),
		Lost: l.lostFiles(),
	})
}

// portsOf returns the ports of the servers of one type.
func portsOf[S portServer](all map[int]portServer) []int {
	ports := slices.Sorted(maps.Keys(all))
	return slices.DeleteFunc(ports, func(port int) bool {
		_, ok := all[port].(S)
		return !ok
	})
}

func respond(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value)
}

// clients returns the number of connected clients.
func (l *local) clients() int {
	n := l.broker.clients()
	for _, s := range l.servers {
		n += s.clients()
	}
	return n
}

// wait returns when ctx ends, or when the service was not used for the idle time.
func (l *local) wait(ctx context.Context, idle time.Duration) {
	interval := min(max(idle/10, time.Millisecond), time.Second)
	repair := time.NewTicker(repairInterval)
	defer repair.Stop()
	for !l.unused(idle) {
		select {
		case <-time.After(backoff.Aligned(interval)):
			if l.broker.refuses() {
				l.broker.repair()
			}
		case <-l.broker.failed:
			l.broker.check()
		case <-repair.C:
			l.broker.repair()
		case <-ctx.Done():
			return
		}
	}
}

// end refuses new users and closes the embedded servers.
func (l *local) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopping = true
	l.closeServers()
}

// unused reports whether the service was not used for the idle time, or is spent. The embedded servers end as soon as
// nobody uses the service, so that the real servers can start.
func (l *local) unused(idle time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users > 0 || l.clients() > 0 {
		l.used = time.Now()
	} else {
		l.closeServers()
	}
	l.stopping = l.stopping || time.Since(l.used) > idle || l.isSpent()
	return l.stopping
}
