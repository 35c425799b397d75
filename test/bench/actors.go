package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// The goals for actors: multiples of the baseline's CPU, and what a sidecar whose app has no actors, or has
// activeActors, may need in addition.
const (
	actorCallGoal    = 1.2
	reminderGoal     = 2
	unusedTimeGoal   = time.Millisecond
	unusedMemoryGoal = memory(1_000_000)
	activeMemoryGoal = memory(100_000_000)
)

const (
	actorCallTitle, reminderTitle = "call an actor", "register a reminder"
	activeTitle, activeActors     = "100,000 active actors", 100_000
	// unusedStarts is more than starts, because the difference is small.
	unusedStarts = 41
)

// actorApp is the app with the actor type Order.
func actorApp(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/dapr/config" {
		respond(w, `{"entities":["Order"]}`)
		return
	}
	if actor, method, _ := strings.Cut(r.URL.Path, "/method/"); method == "save" || method == "remind/save" {
		if err := saveActorState(r, actor); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
	}
	app(w, r)
}

// toSidecar keeps a connection for each actor that saves its state.
var toSidecar = &http.Transport{MaxIdleConnsPerHost: 1024}

// saveActorState saves one key of the actor with this path. The data of the call or reminder is the address of the app's sidecar.
func saveActorState(call *http.Request, actor string) error {
	var body struct{ Data string }
	if err := json.NewDecoder(call.Body).Decode(&body); err != nil {
		return err
	}
	const transaction = `[{"operation":"upsert","request":{"key":"order","value":` + value + `}}]`
	req, err := http.NewRequestWithContext(call.Context(), http.MethodPost, "http://"+body.Data+"/v1.0"+actor+"/state", strings.NewReader(transaction))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := toSidecar.RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusNoContent {
		return fmt.Errorf("save the actor's state: %s", res.Status)
	}
	return nil
}

// beside returns the path of a program in the sidecar's directory.
func (b *bench) beside(program string) string { return filepath.Join(filepath.Dir(b.daprd), program) }

func (b *bench) controlplane() string { return b.beside("controlplane") }

// localService starts placement and the scheduler in a directory with the name. It returns the variable with which
// sidecars find them.
func (b *bench) localService(ctx context.Context, name string) (p *process, env string, err error) {
	dir := filepath.Join(b.home, name)
	cmd := command(ctx, b.controlplane(), "local", "--folder", dir)
	cmd.Env = append(os.Environ(), "HOME="+b.home)
	if p, err = b.keep(start(cmd, "")); err != nil {
		return nil, "", err
	}
	if err := p.wait(ctx, func(context.Context) bool {
		s, err := localservice.Read(dir)
		return err == nil && s.API != ""
	}); err != nil {
		return nil, "", p.failed("wait for the local service", err)
	}
	return p, localservice.FolderEnv + "=" + dir, nil
}

// measureActors adds the rows about actors to the report. Their baselines are among the other groups.
func (b *bench) measureActors(ctx context.Context, r *report, others []group) error {
	if !slices.ContainsFunc([]string{actorCallTitle, reminderTitle, activeTitle}, b.only.MatchString) {
		return nil
	}
	s, err := b.startServices(ctx, "actors")
	if err != nil {
		return err
	}
	if r.unused, err = b.unusedActors(ctx, s.env); err != nil {
		return err
	}
	if b.only.MatchString(activeTitle) {
		if r.active, err = b.activate(ctx, s); err != nil {
			return err
		}
	}
	groups, err := b.actorGroups(ctx, s, others)
	for _, g := range groups {
		if err == nil && b.only.MatchString(g.title) {
			var rows []row
			rows, err = b.measureGroup(ctx, g)
			r.rows = append(r.rows, rows...)
		}
	}
	return err
}

// actorHost starts the app with actors and its sidecar, and waits until an actor responds.
func (b *bench) actorHost(ctx context.Context, s services, store string) (*process, error) {
	appServer, err := b.keep(startRole(ctx, "actors"))
	if err != nil {
		return nil, err
	}
	_, appPort, _ := strings.Cut(appServer.addr, ":")
	host, err := b.sidecarWith(ctx, s, "bench-host", "--resources-path", store, "--app-port", appPort)
	if err != nil {
		return nil, err
	}
	return host, host.waitForActor(ctx)
}

func (p *process) callActor(ctx context.Context, id int) (func() error, error) {
	return post(p.addr, fmt.Sprintf("/v1.0/actors/Order/%d/method/neworder", id), order, 200)(ctx, id)
}

func (p *process) waitForActor(ctx context.Context) error {
	if err := p.wait(ctx, func(ctx context.Context) bool {
		_, err := send(ctx, p.callActor, 1, 0)
		return err == nil
	}); err != nil {
		return p.failed("wait for the first actor", err)
	}
	return nil
}

// activate returns the most private memory that a new sidecar gains while each of activeActors is called once.
func (b *bench) activate(ctx context.Context, s services) (memory, error) {
	fmt.Fprintln(b.progress, activeTitle)
	store, err := b.component("statestore", "state.in-memory", map[string]string{"actorStateStore": "true"})
	if err != nil {
		return 0, err
	}
	host, err := b.actorHost(ctx, s, store)
	if err != nil {
		return 0, err
	}
	defer host.stop()
	before, err := memoryOf(host.pid())
	if err != nil {
		return 0, err
	}
	var ids atomic.Int64
	connect := connectEach(host.addr, 200, func(buffer []byte) []byte {
		return fmt.Appendf(buffer, "POST /v1.0/actors/Order/order-%d/method/neworder HTTP/1.1\r\nHost: %s\r\nContent-Length: 0\r\n\r\n", ids.Add(1), host.addr)
	})
	peak, err := host.peakUntil(ctx, func(ctx context.Context) (err error) {
		for err == nil && ids.Load() < activeActors {
			_, err = send(ctx, connect, 32, 100*time.Millisecond)
		}
		return err
	})
	if err != nil {
		return 0, host.failed("activate actors", err)
	}
	return peak - before, nil
}

func (b *bench) actorGroups(ctx context.Context, s services, others []group) ([]group, error) {
	redis, err := b.keep(startRedis(ctx, b.home))
	if err != nil {
		return nil, err
	}
	store, err := b.component("statestore", "state.redis", map[string]string{"redisHost": redis.addr, "actorStateStore": "true"})
	if err != nil {
		return nil, err
	}
	host, err := b.actorHost(ctx, s, store)
	if err != nil {
		return nil, err
	}
	caller, err := b.sidecarWith(ctx, s, "bench-host-caller", "--resources-path", b.emptyDir())
	if err != nil {
		return nil, err
	}
	if err := caller.waitForActor(ctx); err != nil {
		return nil, err
	}
	callAndSave := func(ctx context.Context, id int) (func() error, error) {
		return post(caller.addr, fmt.Sprintf("/v1.0/actors/Order/%d/method/save", id), `{"data":"`+host.addr+`"}`, 200)(ctx, id)
	}
	const reminder = `{"dueTime":"24h","data":` + order + `}`
	var reminders atomic.Int64
	register := connectEach(host.addr, 204, func(buffer []byte) []byte {
		return fmt.Appendf(buffer, "POST /v1.0/actors/Order/%d/reminders/expire HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			reminders.Add(1), host.addr, len(reminder), reminder)
	})
	invoke, save := borrow(others, "invoke an app", "two sidecars", "service invocation"), borrow(others, "save state", "sidecar, Redis", "a save to Redis")
	return []group{
		{actorCallTitle, []subject{
			invoke,
			{title: "two sidecars", connect: caller.callActor, measured: s.and(caller, host), baseline: invoke.title, goal: actorCallGoal},
			{title: "the same, saving to Redis", connect: callAndSave, measured: s.and(caller, host), baseline: "two sidecars"},
		}},
		{reminderTitle, []subject{
			save, {title: "sidecar and scheduler", connect: register, measured: s.and(host), baseline: save.title, goal: reminderGoal},
		}},
	}, nil
}

// borrow returns a subject of another group as a baseline with a new title.
func borrow(groups []group, groupTitle, title, newTitle string) subject {
	subjects := groups[slices.IndexFunc(groups, func(g group) bool { return g.title == groupTitle })].subjects
	s := subjects[slices.IndexFunc(subjects, func(s subject) bool { return s.title == title })]
	return subject{title: newTitle, connect: s.connect, measured: s.measured}
}

// overhead is what a sidecar needs more than another one.
type overhead struct {
	ready  time.Duration
	memory memory
}

// unusedActors compares, for an app without actors, a sidecar that knows the local service with one that does
// not. They start in turns, and the medians count.
func (b *bench) unusedActors(ctx context.Context, env string) (*overhead, error) {
	fmt.Fprintln(b.progress, "start-up without actors")
	appServer, err := b.keep(startRole(ctx, "app"))
	if err != nil {
		return nil, err
	}
	_, appPort, _ := strings.Cut(appServer.addr, ":")
	store, err := b.component("statestore", "state.in-memory", map[string]string{"actorStateStore": "true"})
	if err != nil {
		return nil, err
	}
	programs, envs := [2]string{b.daprd, cmp.Or(b.withoutActors, b.daprd)}, [2]string{env, ""}
	var ready [2][]time.Duration
	var idle [2][]memory
	for i := range 2 * unusedStarts {
		side := i % 2
		p, _, err := b.sidecarOf(ctx, programs[side], envs[side], "startup", "--resources-path", store, "--app-port", appPort)
		if err != nil {
			return nil, err
		}
		time.Sleep(100 * time.Millisecond) // for what it starts in the background
		m, err := memoryOf(p.pid())
		p.stop()
		if err != nil {
			return nil, err
		}
		took, err := p.readyByLog()
		if err != nil {
			return nil, err
		}
		ready[side], idle[side] = append(ready[side], took), append(idle[side], m)
	}
	return &overhead{median(ready[0]) - median(ready[1]), median(idle[0]) - median(idle[1])}, nil
}

var readyLine = regexp.MustCompile(`time="([^"]+)" level=info msg="dapr initialized`)

// readyByLog returns how long a sidecar that has ended took to get ready. Polling its health is too coarse for
// a difference of a millisecond.
func (p *process) readyByLog() (time.Duration, error) {
	line := readyLine.FindSubmatch(p.log.Bytes())
	if line == nil {
		return 0, fmt.Errorf("the sidecar has not logged that it is ready:\n%s", &p.log)
	}
	at, err := time.Parse(time.RFC3339Nano, string(line[1]))
	return at.Sub(p.began), err
}

func (o *overhead) rows() [][]string {
	if o == nil {
		return nil
	}
	return [][]string{
		{"unused actors: time to ready", fmt.Sprintf("%+.1f ms", millis(o.ready)), fmt.Sprintf("≤ %.0f ms: %s", millis(unusedTimeGoal), met(o.ready <= unusedTimeGoal))},
		{"unused actors: private memory", fmt.Sprintf("%+.2f MB", float64(o.memory)/1e6), fmt.Sprintf("≤ %d MB: %s", unusedMemoryGoal/1e6, met(o.memory <= unusedMemoryGoal))},
	}
}
