package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/sidecar"
)

const (
	appPort, httpPort, grpcPort, internalPort = 8080, 3500, 50001, 50002
	// hookPort stands for the socket of the preStop hook.
	hookPort = 3499
	// sidecarGrace is the default of --dapr-graceful-shutdown-seconds.
	sidecarGrace = 5 * time.Second
	// gracePeriod is how long a pod may take to end before it is killed.
	gracePeriod    = 30 * time.Second
	requestTimeout = 30 * time.Second
)

// pod is a real sidecar and its app, which has a worker and the handlers.
type pod struct {
	*host
	app     *app
	started time.Time
	client  *http.Client
	ready   atomic.Bool
	// hasNewRoutes says that the app's version handles the topic and the jobs of a release.
	hasNewRoutes bool
	// requests counts those that the app and its clients have sent to the sidecar, and that have no response yet.
	requests atomic.Int32

	stopSidecar  context.CancelFunc
	sidecarEnded chan struct{}
	// reload stands for SIGHUP.
	reload chan struct{}

	mu sync.Mutex
	// endApp is nil while the app does not run.
	endApp context.CancelFunc
	server *http.Server

	// closed is when the app has last closed its connections, and used when one has last carried a request or a
	// response. The world's lock guards both.
	closed, used time.Time
}

func (a *app) startPod() *pod {
	w := a.world
	number := w.podCount.Add(1)
	ip := netip.AddrFrom4([4]byte{10, 1, byte(number >> 8), byte(number)})
	p := &pod{host: w.net.add(fmt.Sprint(a.name(), "-", number), ip), app: a, started: time.Now(), sidecarEnded: make(chan struct{})}
	p.reload = make(chan struct{}, 2)
	p.hasNewRoutes = a.hasNewRoutes.Load()
	patience := requestTimeout
	if hasSlowStore := w.settings.connections > 0; hasSlowStore {
		patience += maxWait
	}
	p.client = &http.Client{Timeout: patience, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return p.Dial(ctx, address) },
	}}
	w.note(p.name, "starts at %s", ip)
	w.register(p)
	sidecarCtx, stopSidecar := context.WithCancel(context.Background())
	p.stopSidecar = stopSidecar
	p.startApp()
	w.processes.Go(func() {
		defer close(p.sidecarEnded)
		if err := p.runSidecar(sidecarCtx); err != nil && sidecarCtx.Err() == nil {
			w.violate(sidecarFailed, "%s: %v", p.name, err)
		}
	})
	return p
}

func (p *pod) runSidecar(ctx context.Context) error {
	a, w := p.app, p.app.world
	key := fmt.Sprintf("%p", p)
	allBackends.Store(key, backends{
		store: &w.store, broker: w.broker, world: w,
		storeLink: w.capacity.pool(w.settings.connections, func(ctx context.Context, writes bool, operation func() error) error {
			return w.storeServer.call(ctx, p.host, writes, func() error { return w.ledger.keys.runFor(p, operation) })
		}),
		brokerLink: func(ctx context.Context, writes bool, operation func() error) error {
			return w.brokerServer.call(ctx, p.host, writes, operation)
		},
	})
	defer allBackends.Delete(key)

	variables := map[string]string{"NAMESPACE": a.namespace, "POD_NAME": key, "DAPR_HOST_IP": p.ip.String()}
	env := func(name string) (string, bool) {
		value, ok := variables[name]
		return value, ok
	}
	o, err := sidecar.ParseOptions([]string{
		"--app-id", a.id, "--config", a.configurationPath(), "--resources-path", a.resourcesPath(),
		"--placement-host-address", w.placement.address(), "--scheduler-host-address", w.scheduler.address(),
		"--scheduler-job-streams", fmt.Sprint(w.settings.streams), "--enable-metrics=false", "--disable-direct-connections", "--disable-init-endpoints", "subscribe",
	}, env)
	if err != nil {
		return err
	}
	o.Network, o.AppChannelAddress = p, p.ip.String()
	o.AppPort, o.HTTPPort, o.GRPCPort, o.InternalPort = appPort, httpPort, grpcPort, internalPort
	if w.settings.hasHooks() {
		o.PreStopSocket = "hook"
	}
	s, err := sidecar.New(o, env, w.logOf(p.host))
	if err != nil {
		return err
	}
	return errors.Join(s.Run(ctx, p.reload), s.Close())
}

// ListenUnix gives the sidecar the socket of its preStop hook.
func (p *pod) ListenUnix(string) (net.Listener, error) { return p.Listen(hookPort) }

func (p *pod) startApp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endApp == nil && !p.isDead() {
		ctx, cancel := context.WithCancel(context.Background())
		server := &http.Server{Handler: p.handlers(ctx.Done())}
		p.endApp, p.server = cancel, server
		p.app.world.processes.Go(func() { p.runApp(ctx, server) })
	}
}

func (p *pod) stopApp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endApp != nil {
		p.endApp()
		p.endApp = nil
		p.noteNow(&p.closed)
	}
}

// noteNow sets closed or used. If the app closes its connections while one is used, or while a pause holds their data,
// the sidecar can count a failure that no handler has seen.
func (p *pod) noteNow(field *time.Time) {
	p.net.mu.Lock()
	dead, paused := p.dead, p.isPaused()
	p.net.mu.Unlock()
	w := p.app.world
	w.mu.Lock()
	defer w.mu.Unlock()
	*field = time.Now()
	if !dead && (p.closed.Equal(p.used) || paused && field == &p.closed) {
		w.lossyApps[p.app] = append(w.lossyApps[p.app], *field)
	}
}

// Dial lets the pod see the requests to its app.
func (p *pod) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := p.host.Dial(ctx, address)
	if err != nil || address != p.address(appPort) {
		return c, err
	}
	return appConn{c, p}, nil
}

type appConn struct {
	net.Conn
	pod *pod
}

func (c appConn) Write(data []byte) (int, error) {
	c.pod.noteNow(&c.pod.used)
	return c.Conn.Write(data)
}

// runApp serves the handlers and runs the worker until the context ends.
func (p *pod) runApp(ctx context.Context, server *http.Server) {
	defer server.Close()
	l := p.listen(appPort)
	go server.Serve(l)
	defer p.client.CloseIdleConnections()

	defer p.startWorker(ctx)()
	for sleep(ctx, 200*time.Millisecond) && !p.ready.Load() {
		status, _ := p.send(http.MethodGet, "/v1.0/healthz", "")
		p.ready.Store(status == http.StatusNoContent)
	}
	<-ctx.Done()
}

// send makes a request to the sidecar. The status is 0 if there is no response.
func (p *pod) send(method, path, body string) (status int, response string) {
	return p.sendInTurn("", method, path, body)
}

// sendInTurn is send for a handler, which passes on the name of its actor's turn, if it has one.
func (p *pod) sendInTurn(turn, method, path, body string) (status int, response string) {
	p.requests.Add(1)
	defer p.requests.Add(-1)
	req, err := http.NewRequest(method, "http://"+p.address(httpPort)+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if turn != "" {
		req.Header.Set(turnHeader, turn)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

// terminate ends the pod gracefully, and returns when it has ended.
func (p *pod) terminate() {
	p.app.world.note(p.name, "terminates")
	if p.app.world.settings.hasHooks() {
		p.runHook()
		p.finishApp()
	}
	p.stopSidecar()
	select {
	case <-p.sidecarEnded:
	case <-time.After(gracePeriod):
	}
	p.kill()
}

// hasHooks reports whether the sidecars are native ones, which drain from their preStop hook and outlive their apps.
// Otherwise they get SIGTERM while their apps run.
func (s settings) hasHooks() bool { return s.has(invocation) }

// runHook tells the sidecar that the pod terminates. A hook that fails does not hold the pod up.
func (p *pod) runHook() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.address(hookPort), http.NoBody)
	if err != nil {
		panic(err)
	}
	if resp, err := p.client.Do(req); err == nil {
		resp.Body.Close()
	}
}

// finishApp is what an app does on SIGTERM: it closes its port, finishes its requests, and exits.
func (p *pod) finishApp() {
	w := p.app.world
	time.Sleep(w.noise.between(time.Millisecond, 1500*time.Millisecond))
	ctx, cancel := context.WithTimeout(context.Background(), gracePeriod)
	defer cancel()
	p.mu.Lock()
	server := p.server
	p.mu.Unlock()
	w.note(p.name, "closes the app's port")
	p.noteNow(&p.closed)
	_ = server.Shutdown(ctx) // the app also exits with unfinished requests
	for p.requests.Load() > 0 && sleep(ctx, 100*time.Millisecond) {
		continue
	}
	p.stopApp()
}

// kill ends the pod at once. Its goroutines end in their own time, but reach nothing any more.
func (p *pod) kill() {
	p.app.world.note(p.name, "is gone")
	p.host.kill()
	p.stopSidecar()
	p.stopApp()
}
