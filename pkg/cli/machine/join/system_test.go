//go:build !windows

package join_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// With one of these as its first argument, the test's program plays another one.
const roleWatchdog, roleApp, roleCLI = "__watchdog", "__app", "__cli"

func TestMain(m *testing.M) {
	var err error
	switch {
	case slices.Contains(os.Args, roleWatchdog):
		err = process.Watch(context.Background(), os.Stdin)
	case slices.Contains(os.Args, roleApp):
		err = playApp()
	case slices.Contains(os.Args, roleCLI):
		err = playCLI(os.Args[2])
	default:
		if err = os.Chdir("../.."); err == nil { // rig expects the repository two directories above
			os.Exit(m.Run())
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// app is an HTTP app that responds with its name.
type app struct {
	name string
	// topics and actorTypes are what it declares.
	topics, actorTypes []string
	// noEvents says that it has no route for events.
	noEvents bool
	// seen has a line for each event and each call of /hang.
	seen lockedbuffer.Buffer
}

func (a *app) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/dapr/subscribe":
		list := []any{}
		for _, topic := range a.topics {
			list = append(list, map[string]string{"pubsubname": "bus", "topic": topic, "route": "/event"})
		}
		json.NewEncoder(w).Encode(list)
	case "/dapr/config":
		json.NewEncoder(w).Encode(map[string]any{"entities": a.actorTypes})
	case "/event":
		if a.noEvents {
			http.NotFound(w, r)
			return
		}
		var event struct{ Data string }
		json.NewDecoder(r.Body).Decode(&event)
		fmt.Fprintln(&a.seen, event.Data)
	case "/hang":
		fmt.Fprintln(&a.seen, "hang")
		<-r.Context().Done()
	case "/socket":
		if conn, err := new(websocket.Upgrader).Upgrade(w, r, nil); err == nil {
			defer conn.Close()
			kind, text, _ := conn.ReadMessage()
			conn.WriteMessage(kind, append([]byte(a.name+" "), text...))
		}
	default:
		w.Header().Set("Got-Baggage", r.Header.Get("Baggage"))
		w.Header().Set("Got-Target", r.RequestURI)
		w.Header().Set("Got-Token", r.Header.Get("Dapr-Api-Token"))
		io.WriteString(w, a.name)
	}
}

func (a *app) awaitSeen(t *testing.T, want string) {
	t.Helper()
	eventually.NoError(t, rig.Deadline, func() error {
		if got := a.seen.String(); got != want {
			return fmt.Errorf("%s has seen %q, not %q", a.name, got, want)
		}
		return nil
	})
}

// system is what a cluster would have: the sidecars of the app shop, and the app frontend.
type system struct {
	t         *testing.T
	machine   *rig.Machine
	resources string
	frontend  *rig.Sidecar
	front     *app
	// deployed is the app in all pods of shop.
	deployed *app
	// tokens has the tokens of shop, if any.
	tokens join.App
}

func newSystem(t *testing.T) *system {
	t.Helper()
	const component = "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s, version: v1}\n"
	s := &system{
		t: t, machine: rig.NewMachine(t), front: &app{name: "frontend"},
		deployed: &app{name: "pod", topics: []string{"orders"}, actorTypes: []string{"cart"}},
		resources: rig.ActorStore("sqlite", "connectionString", filepath.Join(t.TempDir(), "state.db")) +
			fmt.Sprintf(component, "bus", "pubsub.in-memory") + fmt.Sprintf(component, "vault", "secretstores.local.env"),
	}
	s.frontend = s.machine.Start("frontend", rig.Given{AppPort: rig.ServeApp(t, s.front)})
	s.frontend.WaitFor("/v1.0/healthz")
	return s
}

// pod starts a sidecar of shop. mode is the value of joinapi.Variable.
func (s *system) pod(mode string) *rig.Sidecar {
	s.t.Helper()
	pod := s.machine.Start("shop", rig.Given{AppPort: rig.ServeApp(s.t, s.deployed), Resources: s.resources, Env: []string{
		joinapi.Variable + "=" + mode, "PASSWORD=sesame", "DAPR_API_TOKEN=" + s.tokens.APIToken, "APP_API_TOKEN=" + s.tokens.AppToken,
	}})
	if mode != joinapi.ModeHolder {
		pod.WaitFor("/v1.0/healthz")
	}
	return pod
}

// who returns the name of the app that responds to a call of shop with the mark of a session, or without one.
func (s *system) who(session string) string {
	var headers []string
	if session != "" {
		headers = append(headers, "Baggage: dapr-session="+session)
	}
	return s.frontend.Call(http.MethodPost, "/v1.0/invoke/shop/method/who", "", headers...).Body
}

// awaitWho waits until so many calls in a row have reached an app that each sidecar has had some.
func (s *system) awaitWho(session, want string) {
	s.t.Helper()
	eventually.NoError(s.t, rig.Deadline, func() error {
		for range 10 {
			if got := s.who(session); got != want {
				return fmt.Errorf("a call for %q reaches %q, not %q", session, got, want)
			}
		}
		return nil
	})
}

// target is a join.Target with local sidecars, and a network that can fail.
type target struct {
	app      join.App
	updates  chan []join.Sidecar
	prepared atomic.Int64
	closed   atomic.Bool
	// down makes dialing fail, and hanging stops all bytes.
	down, hanging atomic.Bool

	mu    sync.Mutex
	conns map[string][]net.Conn
}

func (s *system) target(pods ...*rig.Sidecar) *target {
	c := &target{app: s.tokens, updates: make(chan []join.Sidecar, 1), conns: make(map[string][]net.Conn)}
	c.app.Cluster, c.app.Namespace = "staging", "web"
	c.updates <- describe(pods...)
	return c
}

func describe(pods ...*rig.Sidecar) (all []join.Sidecar) {
	for _, pod := range pods {
		all = append(all, join.Sidecar{Name: "shop-" + strconv.Itoa(pod.PID), HTTPPort: pod.HTTPPort, GRPCPort: pod.GRPCPort})
	}
	return all
}

func (c *target) Prepare(context.Context) (join.App, error) {
	c.prepared.Add(1)
	return c.app, nil
}

func (c *target) Follow(ctx context.Context, update func([]join.Sidecar)) error {
	for {
		select {
		case all := <-c.updates:
			update(all)
		case <-ctx.Done():
			return nil
		}
	}
}

func (c *target) Dial(_ context.Context, sidecar join.Sidecar, port int) (net.Conn, error) {
	if c.down.Load() {
		return nil, errors.New("no network")
	}
	far, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return nil, err
	}
	near, middle := net.Pipe()
	go c.pass(far, middle)
	go c.pass(middle, far)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[sidecar.Name] = append(c.conns[sidecar.Name], near)
	return near, nil
}

func (c *target) pass(to, from net.Conn) {
	defer to.Close()
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		for c.hanging.Load() {
			time.Sleep(10 * time.Millisecond)
		}
		if err != nil {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// Reset does nothing, so that the session must close its connections itself.
func (*target) Reset(join.Sidecar) {}

// cut closes the connections to each sidecar, except the first ones.
func (c *target) cut(keep int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conns := range c.conns {
		for _, conn := range conns[min(keep, len(conns)):] {
			conn.Close()
		}
	}
}

func (c *target) Close(context.Context) error {
	c.closed.Store(true)
	return nil
}

// laptop is a session, with clients for its local ports.
type laptop struct {
	*join.Session
	*rig.Sidecar
	out lockedbuffer.Buffer
}

// open joins with a local HTTP app.
func open(t *testing.T, c *target, hello joinapi.Hello, local *app) (*laptop, error) {
	t.Helper()
	listen := func() []net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		return []net.Listener{l}
	}
	l := new(laptop)
	say := func(text string) { fmt.Fprintln(&l.out, text) }
	hello.AppID, hello.User, hello.Host, hello.Protocol = "shop", "dev", "laptop", "http"
	o := join.Options{
		Target: c, Hello: hello, AppAddresses: []string{fmt.Sprint("127.0.0.1:", rig.ServeApp(t, local))},
		HTTP: listen(), GRPC: listen(), Info: say, Warn: say,
	}
	var err error
	if l.Session, err = join.Open(t.Context(), o); err != nil {
		return nil, err
	}
	conn, err := grpc.NewClient(o.GRPC[0].Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	l.Sidecar = &rig.Sidecar{
		Process: &rig.Process{T: t}, URL: "http://" + o.HTTP[0].Addr().String(), Client: &http.Client{Transport: new(http.Transport)},
		Conn: conn, DaprClient: runtimev1.NewDaprClient(conn),
	}
	t.Cleanup(func() {
		conn.Close()
		require.NoError(t, l.Close(context.WithoutCancel(t.Context())))
		t.Logf("the session %s has printed:\n%s", hello.Name, l.out.String())
	})
	l.AppIsUp(t.Context(), false)
	return l, nil
}

// mustOpen joins under the name of the local app.
func mustOpen(t *testing.T, c *target, local *app) *laptop {
	t.Helper()
	l, err := open(t, c, joinapi.Hello{Name: local.name}, local)
	require.NoError(t, err)
	return l
}
