package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
	"github.com/hyperdapr/dapr/pkg/system/freeport"
)

// Components read the address of the local service's broker, and the key for it, from
// these variables of the sidecar. So the files of the components have neither.
const (
	brokerURL = "LOCAL_BROKER_URL"
	brokerKey = "LOCAL_BROKER_KEY"
)

const (
	// localTimeout is the time in which the local service must start or end.
	localTimeout = 30 * time.Second
	// localPause is the least time between two starts of the local service. It doubles after each start
	// that fails, up to longestLocalPause.
	localPause, longestLocalPause = 500 * time.Millisecond, 4 * time.Second
)

// LocalService is the folder of the service that runs once for all apps of the user.
func (l Layout) LocalService() string { return localservice.Folder(l.Data()) }

// usesBroker returns the first component that needs the broker of the local service, or nil.
func usesBroker(components []*resource.Component) *resource.Component {
	i := slices.IndexFunc(components, func(c *resource.Component) bool {
		return slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return p.EnvRef == brokerURL })
	})
	if i < 0 {
		return nil
	}
	return components[i]
}

// need is a port of this machine on which an app expects a server.
type need struct {
	port int
	// component expects a Redis server. It is empty for a port that gets traces.
	component string
}

// path starts the stand-in for the server.
func (n need) path() string {
	if n.component == "" {
		return "/traces/" + strconv.Itoa(n.port)
	}
	return "/redis/" + strconv.Itoa(n.port)
}

// needsRedis returns the needs of the components, one for each port.
func needsRedis(components []*resource.Component) []need {
	var all []need
	for _, c := range components {
		port := RedisPort(c)
		if port != 0 && !slices.ContainsFunc(all, func(n need) bool { return n.port == port }) {
			all = append(all, need{port, c.Name()})
		}
	}
	return all
}

// RedisPort returns the port on this machine where a component expects a single Redis server
// without TLS, or 0. Run starts a stand-in there if nothing listens, and no Redis server ever has.
func RedisPort(c *resource.Component) int {
	if !strings.HasSuffix(strings.ToLower(c.Spec.Type), ".redis") {
		return 0
	}
	port := 0
	for _, p := range c.Spec.Metadata {
		if p.Value == nil {
			continue
		}
		value := string(*p.Value)
		switch strings.ToLower(p.Name) {
		case "redishost":
			if host, text, _ := net.SplitHostPort(value); freeport.IsLoopback(host) {
				port, _ = strconv.Atoi(text) // the sidecar reports a wrong port
			}
		case "enabletls", "failover":
			if on, _ := strconv.ParseBool(value); on {
				return 0
			}
		case "redistype":
			if strings.EqualFold(value, "cluster") {
				return 0
			}
		}
	}
	return port
}

// needs returns the ports of this machine on which the app expects a server and nothing listens.
func (r *run) needs(c *resource.Configuration) []need {
	all := slices.DeleteFunc(needsRedis(r.components), func(n need) bool { return !r.standsIn(n) })
	for _, port := range tracePorts(c) {
		all = append(all, need{port: port})
	}
	// If the service runs, it may itself be what answers.
	running := localservice.Running(r.Layout.LocalService())
	return slices.DeleteFunc(all, func(n need) bool {
		return !running && freeport.Answers(net.JoinHostPort("localhost", strconv.Itoa(n.port)))
	})
}

// standsIn reports whether the stand-in may serve a component that expects Redis. It warns if the app
// will not find the data that it had the last time.
func (r *run) standsIn(n need) bool {
	folder := r.Layout.LocalService()
	data, mark := localservice.RedisData(folder, n.port), localservice.RedisMark(folder, n.port)
	switch found := localservice.ProbeRedis(n.port); {
	case found == localservice.RealRedis:
		if err := localservice.MarkRedis(folder, n.port); err != nil {
			r.warn(fmt.Sprintf("A stand-in may take port %d while its Redis server is down (to prevent this: --local-redis=false): %v", n.port, err))
		}
		if info, err := os.Stat(data); err == nil && info.Size() > 0 {
			r.warn(fmt.Sprintf("The component %s uses the Redis server on port %d, which does not have the data that apps saved in the stand-in. "+
				"To get that data back, stop the server and delete %s. To discard it, delete %s", n.component, n.port, mark, data))
		}
	case !r.NoLocalRedis && !exists(mark):
		return true
	case found == localservice.StandInRedis:
		r.warn(fmt.Sprintf("The component %s uses a stand-in, not a Redis server: another app has started one on port %d. Stop all apps to free the port", n.component, n.port))
	case !r.NoLocalRedis:
		r.warn(fmt.Sprintf("The Redis server on port %d, which the component %s needs, does not answer: start it. "+
			"A stand-in would not have its data. To use one anyway, delete %s", n.port, n.component, mark))
	}
	return false
}

// startServices starts what the app needs of the local service, and starts it again if it ends
// before the run. It returns an error only if the app needs mTLS: without the rest of the service,
// the app can still use its other components.
func (r *run) startServices(ctx context.Context) error {
	config := resource.NewConfiguration()
	if r.Config != "" {
		if c, err := resource.LoadConfiguration(r.Config); err == nil { // the sidecar reports the error
			config = c
		}
	}
	mtls := wantsMTLS(config)
	if mtls && lookup(r.Env, trustAnchors) != "" {
		r.useOwnAuthority(config.Spec.MTLS.SentryAddress)
		mtls = false
	}
	broker := usesBroker(r.components)
	if lookup(r.Env, brokerURL) != "" {
		broker = nil
	}
	needs := r.needs(config)
	if broker == nil && len(needs) == 0 && !mtls {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	s, wait, err := r.openServices(ctx, needs)
	if err != nil && ctx.Err() == nil {
		r.warn(fmt.Sprintf("The message broker and the stand-ins for Redis and Zipkin did not start, so some components and traces will not work: %v", err))
	}
	var authority localservice.Authority
	if err == nil && mtls {
		authority, err = openAuthority(ctx, s)
		r.useAuthority(authority)
	}
	if err != nil {
		cancel()
		if !mtls {
			return nil // the warning above has it
		}
		return fmt.Errorf("spec.mtls.enabled is true in %s, but there is no certificate authority: %w", r.Config, err)
	}
	if broker != nil {
		r.servicesEnv = append(r.servicesEnv, brokerURL+"=nats://"+s.Broker, brokerKey+"="+s.BrokerKey)
	}
	done := make(chan struct{})
	r.closeServices = func() {
		cancel()
		<-done
	}
	go func() {
		defer close(done)
		r.keepServices(ctx, needs, wait, func(now localservice.Service) {
			if broker != nil && now.Broker != s.Broker {
				r.warn("Another program has taken the port of the message broker: start this app again to publish and receive events")
			}
			if mtls {
				if again, err := openAuthority(ctx, now); err != nil || again.Address != authority.Address {
					r.warn("The certificate authority has moved or does not answer. Restart this app before its certificate expires (within a day)")
				}
			}
		})
	}()
	return nil
}

// keepServices starts the local service again each time it ends, and then calls started. wait returns when
// the service ends.
func (r *run) keepServices(ctx context.Context, needs []need, wait func(), started func(localservice.Service)) {
	var earliest time.Time // of the next start
	for pause := localPause; ; earliest = time.Now().Add(pause) {
		wait()
		select {
		case <-time.After(time.Until(earliest)):
		case <-ctx.Done():
		}
		if ctx.Err() != nil || !exists(r.Layout.LocalService()) { // the user has deleted it
			return
		}
		// A Redis server may have taken the port of a stand-in.
		needs = slices.DeleteFunc(needs, func(n need) bool { return n.component != "" && !r.standsIn(n) })
		now, ended, err := r.openServices(ctx, needs)
		if err != nil {
			if pause == localPause && ctx.Err() == nil {
				r.warn(fmt.Sprintf("The local service (message broker, stand-ins for Redis and Zipkin) does not run. Trying again every few seconds: %v", err))
			}
			wait, pause = func() {}, min(2*pause, longestLocalPause)
			continue
		}
		wait, pause = ended, localPause
		r.warn("The local service had ended and was started again")
		started(now)
	}
}

// openServices starts the local service, unless it runs, and its stand-ins for other servers. wait
// returns when ctx or the service has ended.
func (r *run) openServices(ctx context.Context, needs []need) (s localservice.Service, wait func(), err error) {
	s, wait, err = startLocal(ctx, r.Layout, filepath.Join(filepath.Dir(r.Daprd), executableName(controlPlane)), r.Env)
	if err != nil {
		return s, nil, err
	}
	for _, n := range needs {
		var answer localservice.Server
		err := s.Call(ctx, http.MethodPut, n.path(), &answer)
		switch {
		case err != nil:
			r.warn(fmt.Sprintf("The stand-in for the server on port %d did not start: %v", n.port, err))
		case answer.Started && n.component != "":
			r.say(r.Report.Info, "No Redis server runs on port %d, which the component %s needs: using a stand-in (to prevent this: --local-redis=false)", n.port, n.component)
		case n.component != "":
			r.standsIn(n) // a Redis server may have been quicker
		}
	}
	return s, wait, nil
}

// startLocal returns the running local service, and starts it if necessary. The service runs
// at least until ctx ends. wait returns when ctx or the service has ended.
func startLocal(ctx context.Context, l Layout, program string, env []string) (s localservice.Service, wait func(), err error) {
	folder := l.LocalService()
	start, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return s, nil, err
	}
	// Several "dapr run" may start it at the same time.
	release, err := filelock.AcquireContext(start, folder+".start.lock")
	if err != nil {
		return s, nil, err
	}
	defer func() { err = errors.Join(err, release()) }()

	var ended <-chan struct{}
	err = poll(start, time.Now().Add(localTimeout), func() (bool, error) {
		if localservice.Running(folder) {
			// It may be starting, or about to end.
			if s, err = localservice.Read(folder); err == nil && s.API != "" {
				wait, _ = s.Use(ctx)
			}
			return wait != nil, nil
		}
		if ended == nil {
			ended, err = launchLocal(program, folder, env)
			return false, err
		}
		select {
		case <-ended:
			return true, fmt.Errorf("%s ended: %s", program, cmp.Or(lastLine(localservice.Log(folder)), `no reason given; "dapr doctor" looks for one, such as a full disk`))
		default:
			return false, nil
		}
	})
	if err == nil && wait == nil {
		err = fmt.Errorf("it is not ready after %s: see %s", localTimeout, localservice.Log(folder))
	}
	return s, wait, err
}

// launchLocal starts the local service as a process that belongs to no run.
func launchLocal(program, folder string, env []string) (ended <-chan struct{}, err error) {
	log, err := os.OpenFile(localservice.Log(folder), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the service has its own copy
	cmd := exec.Command(program, "local", "--folder", folder)
	_, cmd.Env = takeMarker(env)
	cmd.Dir = folder
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = ownSession()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	done := make(chan struct{})
	go func() { // ends with the service or with this process
		_ = cmd.Wait() // the log has the reason
		close(done)
	}()
	return done, nil
}

// lastLine returns the last line of a short file.
func lastLine(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, 64<<10))
	lines := strings.TrimSpace(string(text))
	return lines[strings.LastIndexByte(lines, '\n')+1:]
}

// LocalStatus returns the state of the local service, and its process id. Both are empty if it
// does not run.
func LocalStatus(ctx context.Context, l Layout) (status localservice.Status, pid int, err error) {
	folder := l.LocalService()
	if !localservice.Running(folder) {
		return status, 0, nil
	}
	s, err := localservice.Read(folder)
	if err == nil {
		err = s.Call(ctx, http.MethodGet, "/status", &status)
	}
	return status, s.PID, err
}

// StopLocal ends the local service if it runs. Its data is kept.
func StopLocal(ctx context.Context, l Layout) error {
	folder := l.LocalService()
	if !localservice.Running(folder) {
		return nil
	}
	s, err := localservice.Read(folder)
	if err != nil {
		return err
	}
	asked := s.Call(ctx, http.MethodPost, "/stop", nil)
	running := true
	err = poll(ctx, time.Now().Add(localTimeout), func() (bool, error) {
		running = localservice.Running(folder)
		return !running || asked != nil, nil
	})
	if err == nil && running {
		err = fmt.Errorf("the local service (pid %d) does not stop: end this process and try again", s.PID)
	}
	return errors.Join(err, asked)
}
