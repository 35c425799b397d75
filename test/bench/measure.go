package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/test/helpers/authority"
)

// Goals, as multiples of the baseline's CPU per request at the largest number
// of connections.
const (
	getGoal    = 1.5
	redisGoal  = 2
	tracedGoal = 1.15
	secureGoal = 1.15
)

// These goals are multiples too, so that they mean the same on every machine. On the one where they were
// set, two reverse proxies needed 167 µs for a request at 32 connections, and 400 µs at one.
const (
	callGoal     = 80. / 167
	loneCallGoal = 250. / 400
	eventGoal    = 60. / (167 / 2.) // one reverse proxy
)

// sqliteGoal is the least throughput with SQLite, as a multiple of that with Redis. Neither syncs its writes.
const sqliteGoal = 1

// The titles of the sidecars with these stores.
const redisTitle, sqliteTitle = "sidecar, Redis", "sidecar, SQLite"

// manyKeys is how many keys the saves of one group go to. All other requests use one key.
const manyKeys = 10_000

// readyGoal is the target startup time of a sidecar with an in-memory store.
const readyGoal = 30 * time.Millisecond

const (
	warmUp = 500 * time.Millisecond
	starts = 5 // whose median is the time to ready
)

// subject is one line of the table: something that responds to a request.
type subject struct {
	title    string
	connect  connector
	measured []*process // whose CPU counts; none: not shown
	baseline string     // title of the subject to compare with, in the same group
	goal     float64    // multiple of the baseline's CPU; 0: none
	loneGoal float64    // the same for one connection
	loneTime bool       // with one connection, the median times are compared in place of the CPU
	rateGoal float64    // if not 0, the throughput is compared in place of the CPU, and must reach this multiple
	steps    int        // if not 0, a call counts as this many requests
}

// group is the subjects that do the same work.
type group struct {
	title    string
	subjects []subject
}

// row is one measured line.
type row struct {
	group, title string
	connections  int
	load         load
	cpu          time.Duration // per request; 0: not measured
	ratio, goal  float64       // of CPU to the baseline's; 0: none
	ofTime       bool          // they are of the median time instead
	ofRate       bool          // they are of the throughput instead
}

// report is what one run measured.
type report struct {
	rows            []row
	ready           []time.Duration // sorted
	idle            memory
	afterLoad       []namedMemory
	unused          *overhead  // of actors; nil: not measured
	active          memory     // what active actors add; 0: not measured
	workflows       [][]string // rows of the last table
	daprd, duration string
}

type namedMemory struct {
	name string
	memory
}

// bench is one run under way.
type bench struct {
	options
	home      string
	authority authority.Authority // for mTLS
	children  []*process
	running   sync.WaitGroup // what runs in this process until the end
	progress  io.Writer
}

// within calls f with a bench, and ends what f has started.
func within(ctx context.Context, o options, progress io.Writer, f func(context.Context, *bench) error) (err error) {
	home, err := os.MkdirTemp("", "dapr-bench")
	if err != nil {
		return err
	}
	defer func() { err = joinRemove(err, home) }()
	b := &bench{options: o, home: home, progress: progress}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		b.running.Wait()
		stopAll(b.children)
	}()
	var wait func() error
	if b.authority, wait, err = authority.Start(ctx, home, "{}"); err != nil {
		return err
	}
	b.running.Go(func() { _ = wait() }) // it ends with the context
	return f(ctx, b)
}

// measure starts everything and measures group by group.
func (b *bench) measure(ctx context.Context) (_ *report, err error) {
	r := &report{daprd: b.daprd, duration: b.duration.String()}
	if r.ready, r.idle, err = b.startUp(ctx); err != nil {
		return nil, err
	}
	groups, sidecars, err := b.groups(ctx)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		if !b.only.MatchString(g.title) {
			continue
		}
		rows, err := b.measureGroup(ctx, g)
		if err != nil {
			return nil, err
		}
		r.rows = append(r.rows, rows...)
	}
	if err := b.measureActors(ctx, r, groups); err != nil {
		return nil, err
	}
	if err := b.measureWorkflows(ctx, r, groups); err != nil {
		return nil, err
	}
	if err := b.measureTenants(ctx, r); err != nil {
		return nil, err
	}
	if err := b.measureCheck(ctx, r); err != nil {
		return nil, err
	}
	if err := b.measureTestRun(ctx, r); err != nil {
		return nil, err
	}
	for _, s := range sidecars {
		m, err := memoryOf(s.pid())
		if err != nil {
			return nil, err
		}
		r.afterLoad = append(r.afterLoad, namedMemory{s.name, m})
	}
	return r, nil
}

// groups starts everything that can be measured. It also returns the sidecars whose memory is reported.
func (b *bench) groups(ctx context.Context) ([]group, []named, error) {
	redis, err := b.keep(startRedis(ctx, b.home))
	if err != nil {
		return nil, nil, err
	}
	state, sidecars, err := b.stateGroups(ctx, redis.addr)
	if err != nil {
		return nil, nil, err
	}
	invoke, err := b.invokeGroup(ctx)
	if err != nil {
		return nil, nil, err
	}
	messages, err := b.messageGroup(ctx, redis.addr)
	if err != nil {
		return nil, nil, err
	}
	invokers := invoke.subjects[2].measured
	return append(state, invoke, messages), append(sidecars, named{"caller", invokers[0]}, named{"callee", invokers[1]}), nil
}

func joinRemove(err error, dir string) error {
	if removeErr := os.RemoveAll(dir); err == nil {
		err = removeErr
	}
	return err
}

// keep remembers a child that runs until the end.
func (b *bench) keep(p *process, err error) (*process, error) {
	if err == nil {
		b.children = append(b.children, p)
	}
	return p, err
}

// startUp measures the time to ready, and the memory a while after.
func (b *bench) startUp(ctx context.Context) (ready []time.Duration, idle memory, err error) {
	fmt.Fprintln(b.progress, "start-up")
	resources, err := b.component("statestore", "state.in-memory", nil)
	if err != nil {
		return nil, 0, err
	}
	for i := range starts {
		p, took, err := b.sidecar(ctx, "startup", "--resources-path", resources)
		if err != nil {
			return nil, 0, err
		}
		ready = append(ready, took)
		if i == starts-1 {
			time.Sleep(2 * time.Second) // idle is what it keeps, not what it starts with
			idle, err = memoryOf(p.pid())
		}
		p.stop()
		if err != nil {
			return nil, 0, err
		}
	}
	slices.Sort(ready)
	return ready, idle, nil
}

// component writes a resources directory with one component.
func (b *bench) component(name, typ string, metadata map[string]string) (dir string, err error) {
	if dir, err = os.MkdirTemp(b.home, typ); err != nil {
		return "", err
	}
	var y strings.Builder
	fmt.Fprintf(&y, "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec:\n  type: %s\n  version: v1\n", name, typ)
	if len(metadata) > 0 {
		y.WriteString("  metadata:\n")
	}
	for name, v := range metadata {
		fmt.Fprintf(&y, "  - {name: %s, value: %q}\n", name, v)
	}
	return dir, os.WriteFile(filepath.Join(dir, "component.yaml"), []byte(y.String()), 0o600)
}

type named struct {
	name string
	*process
}

// stateGroups starts one sidecar a store, and the bare server. A client of Redis runs in this process.
func (b *bench) stateGroups(ctx context.Context, redisAddr string) (groups []group, sidecars []named, err error) {
	const path, bareTitle, clientTitle = "/v1.0/state/statestore", "bare net/http server", "a client of Redis"
	bareServer, err := b.keep(startRole(ctx, "bare"))
	if err != nil {
		return nil, nil, err
	}
	body := `[{"key":"order","value":` + value + `}]`
	gets := group{"get state", []subject{{
		title: bareTitle, connect: get(bareServer.addr, path+"/order"), measured: []*process{bareServer},
	}}}
	saves := group{"save state", []subject{{
		title: bareTitle, connect: post(bareServer.addr, path, body, 204), measured: []*process{bareServer},
	}}}
	spread := group{title: "save state, many keys"}
	client := redis.NewClient(&redis.Options{Addr: redisAddr})
	context.AfterFunc(ctx, func() { client.Close() })
	save, read := redisCalls(client)
	saves.subjects = append(saves.subjects, subject{title: clientTitle, connect: save, measured: []*process{thisProcess()}})
	gets.subjects = append(gets.subjects, subject{title: clientTitle, connect: read, measured: []*process{thisProcess()}})
	for _, store := range []struct {
		title, typ        string
		metadata          map[string]string
		baseline          string
		getGoal, saveGoal float64
		rateGoal          float64
	}{
		{"sidecar, in-memory", "state.in-memory", nil, bareTitle, getGoal, 0, 0},
		{redisTitle, "state.redis", map[string]string{"redisHost": redisAddr, "redisPassword": ""}, clientTitle, redisGoal, redisGoal, 0},
		{sqliteTitle, "state.sqlite", defaultStore(filepath.Join(b.home, "state.db") + unsynced), redisTitle, 0, 0, sqliteGoal},
	} {
		resources, err := b.component("statestore", store.typ, store.metadata)
		if err != nil {
			return nil, nil, err
		}
		p, _, err := b.sidecar(ctx, strings.ReplaceAll(store.typ, ".", "-"), "--resources-path", resources)
		if _, err = b.keep(p, err); err != nil {
			return nil, nil, err
		}
		sidecars = append(sidecars, named{strings.TrimPrefix(store.title, "sidecar, "), p})
		save := post(p.addr, path, body, 204)
		if _, err := send(ctx, save, 1, time.Millisecond); err != nil { // there must be something to get
			return nil, nil, p.failed("save with the "+store.title, err)
		}
		gets.subjects = append(gets.subjects, subject{
			title: store.title, connect: get(p.addr, path+"/order"), measured: []*process{p}, baseline: store.baseline, goal: store.getGoal, rateGoal: store.rateGoal,
		})
		s := subject{title: store.title, connect: save, measured: []*process{p}, baseline: store.baseline, goal: store.saveGoal, rateGoal: store.rateGoal}
		saves.subjects = append(saves.subjects, s)
		if store.baseline != bareTitle {
			s.connect, s.goal = saveToMany(p.addr, path), 0
			spread.subjects = append(spread.subjects, s)
		}
	}
	return []group{gets, saves, spread}, sidecars, nil
}

// defaultStore returns the metadata of the store that "dapr init" installs.
func defaultStore(file string) map[string]string {
	return map[string]string{"connectionString": file, "busyTimeout": "10s"}
}

// unsynced is the end of a connection string with which SQLite acknowledges commits before it syncs them. The benchmarks
// that compare SQLite with Redis use it, because their Redis has no persistence. BenchmarkSyncs measures the rest.
const unsynced = "?_pragma=synchronous(NORMAL)"

// saveToMany saves to random keys, so that the writes of one commit change different pages of a file.
func saveToMany(addr, path string) connector {
	const body = `[{"key":"order-%05d","value":` + value + `}]`
	request := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", path, addr, len(fmt.Sprintf(body, 0))) + body
	return connectEach(addr, 204, func(buffer []byte) []byte { return fmt.Appendf(buffer, request, rand.IntN(manyKeys)) })
}

// redisCalls return what an app without a sidecar would do. The key exists before the first read.
func redisCalls(client *redis.Client) (save, read connector) {
	const key = "bare-order"
	save = func(ctx context.Context, _ int) (call func() error, err error) {
		call = func() error { return client.Set(ctx, key, value, 0).Err() }
		return call, call()
	}
	read = func(ctx context.Context, connection int) (call func() error, err error) {
		_, err = save(ctx, connection)
		return func() error { return client.Get(ctx, key).Err() }, err
	}
	return save, read
}

// invokeGroup starts the app, two proxies in a row before it, and two sidecars.
func (b *bench) invokeGroup(ctx context.Context) (group, error) {
	const proxies, sidecars = "two reverse proxies", "two sidecars"
	appServer, err := b.keep(startRole(ctx, "app"))
	if err != nil {
		return group{}, err
	}
	inner, err := b.keep(startRole(ctx, "proxy", "-target", "http://"+appServer.addr))
	if err != nil {
		return group{}, err
	}
	outer, err := b.keep(startRole(ctx, "proxy", "-target", "http://"+inner.addr))
	if err != nil {
		return group{}, err
	}
	_, appPort, _ := strings.Cut(appServer.addr, ":")
	invoke := func(caller *process, name string) connector {
		return post(caller.addr, "/v1.0/invoke/"+b.appID(name)+"/method/neworder", order, 200)
	}
	pair := func(name string, args ...string) (caller, callee *process, err error) {
		name = b.appID(name)
		args = append(args, "--resources-path", b.emptyDir())
		callee, _, err = b.sidecar(ctx, name, append(args, "--app-port", appPort)...)
		if _, err = b.keep(callee, err); err != nil {
			return nil, nil, err
		}
		caller, _, err = b.sidecar(ctx, name+"-caller", args...)
		_, err = b.keep(caller, err)
		return caller, callee, err
	}
	traces, err := b.tracing(appServer.addr) // it responds to every request
	if err != nil {
		return group{}, err
	}
	tracedCaller, tracedCallee, err := pair("traced", "--config", traces)
	if err != nil {
		return group{}, err
	}
	secureCaller, secureCallee, err := pair("secure", b.authority.Args...)
	if err != nil {
		return group{}, err
	}
	caller, callee, err := pair("plain")
	if err != nil {
		return group{}, err
	}
	return group{"invoke an app", []subject{
		{title: "the app, directly", connect: post(appServer.addr, "/neworder", order, 200)},
		{title: proxies, connect: post(outer.addr, "/neworder", order, 200), measured: []*process{outer, inner}},
		{
			title: sidecars, connect: invoke(caller, "plain"),
			measured: []*process{caller, callee}, baseline: proxies, goal: callGoal, loneGoal: loneCallGoal,
		},
		{
			title: sidecars + ", all calls traced", connect: invoke(tracedCaller, "traced"),
			measured: []*process{tracedCaller, tracedCallee}, baseline: sidecars, goal: tracedGoal,
		},
		{
			title: sidecars + ", with mTLS", connect: invoke(secureCaller, "secure"),
			measured: []*process{secureCaller, secureCallee}, baseline: sidecars, goal: secureGoal,
		},
	}}, nil
}

// tracing writes a Configuration that sends the spans of all calls to an address.
func (b *bench) tracing(address string) (file string, err error) {
	// The sidecar watches the file's directory, so a database beside the file would wake it with each write.
	directory, err := os.MkdirTemp(b.home, "configuration")
	if err != nil {
		return "", err
	}
	file = filepath.Join(directory, "traces.yaml")
	return file, os.WriteFile(file, []byte("apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: traces}\n"+
		"spec: {tracing: {samplingRate: \"1\", zipkin: {endpointAddress: 'http://"+address+"/api/v2/spans'}}}\n"), 0o600)
}

// appID returns the ID of a called app. Sidecars announce their app with mDNS, so each bench needs IDs of its
// own, also the two of a comparison.
func (b *bench) appID(name string) string { return name + "-" + filepath.Base(b.home) }

func (b *bench) emptyDir() string {
	dir := filepath.Join(b.home, "none")
	_ = os.Mkdir(dir, 0o755) // a directory that cannot be made is the sidecar's error to tell
	return dir
}

func (b *bench) measureGroup(ctx context.Context, g group) ([]row, error) {
	var rows []row
	for _, connections := range b.connections {
		measured := make(map[string]row)
		for _, s := range g.subjects {
			fmt.Fprintf(b.progress, "%s: %s, %d connections\n", g.title, s.title, connections)
			var r row
			_, err := send(ctx, s.connect, connections, warmUp)
			if err == nil {
				r, err = measureSubject(ctx, s, connections, b.duration)
			}
			if err != nil {
				return nil, fmt.Errorf("%s: %s, %s connections: %w", g.title, s.title, strconv.Itoa(connections), err)
			}
			r.group = g.title
			measured[s.title] = r
			r.ofTime, r.ofRate = s.loneTime && connections == 1, s.rateGoal > 0
			switch base := measured[s.baseline]; {
			case r.ofTime:
				r.ratio = float64(r.load.percentile(50)) / float64(base.load.percentile(50))
			case r.ofRate:
				r.ratio = r.load.perSecond() / base.load.perSecond()
			case base.cpu > 0:
				r.ratio = float64(r.cpu) / float64(base.cpu)
			}
			switch connections {
			case 1:
				r.goal = s.loneGoal
			case slices.Max(b.connections):
				r.goal = max(s.goal, s.rateGoal)
			}
			rows = append(rows, r)
		}
	}
	return rows, nil
}

func measureSubject(ctx context.Context, s subject, connections int, d time.Duration) (row, error) {
	before, err := totalCPU(s.measured)
	if err != nil {
		return row{}, err
	}
	l, err := send(ctx, s.connect, connections, d)
	if err != nil {
		return row{}, err
	}
	after, err := totalCPU(s.measured)
	if err != nil {
		return row{}, err
	}
	if s.steps > 0 {
		l = l.split(s.steps)
	}
	r := row{title: s.title, connections: connections, load: l}
	if n := len(l.latencies); n > 0 {
		r.cpu = (after - before) / time.Duration(n)
	}
	return r, nil
}

func totalCPU(processes []*process) (total time.Duration, err error) {
	for _, p := range processes {
		cpu, err := cpuTime(p.pid())
		if err != nil {
			return 0, err
		}
		total += cpu
	}
	return total, nil
}
