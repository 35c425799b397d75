package pluggable_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	_ "github.com/hyperdapr/dapr/pkg/drivers" // registers the drivers
	"github.com/hyperdapr/dapr/pkg/drivers/pluggable/pluggabletest"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// program is a running pluggable component.
type program struct {
	dir    string // of its socket
	events string // of its events
	server *grpc.Server

	oldReflection bool
	options       []grpc.ServerOption
}

// start starts a component with the socket memory.sock. When all is over, no goroutine of a driver must be left.
func start(t *testing.T) *program {
	t.Helper()
	return startWith(t, false)
}

func startWith(t *testing.T, oldReflection bool, options ...grpc.ServerOption) *program {
	t.Helper()
	dir, err := os.MkdirTemp("", "plug") //nolint:usetesting // t.TempDir is too long a path for a socket on some systems
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	t.Cleanup(func() {
		require.Eventually(t, func() bool { return !strings.Contains(stacks(), "drivers/pluggable.") }, time.Minute, 5*time.Millisecond, "a goroutine is left")
	})
	p := &program{dir: dir, events: t.TempDir(), oldReflection: oldReflection, options: options}
	p.run(t)
	return p
}

func stacks() string {
	all := make([]byte, 1<<20)
	return string(all[:runtime.Stack(all, true)])
}

// announcing is a listener that tells when a server uses it.
type announcing struct {
	net.Listener
	announce func()
}

func (a announcing) Accept() (net.Conn, error) {
	a.announce()
	return a.Listener.Accept()
}

func (p *program) run(t *testing.T) {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(p.dir, "memory.sock"))
	require.NoError(t, err)
	p.server = (&pluggabletest.Component{Folder: p.events, OldReflection: p.oldReflection}).Server(append(p.options, grpc.WaitForHandlers(true))...)
	server, served, accepting := p.server, make(chan error, 1), make(chan struct{})
	go func() { served <- server.Serve(announcing{l, sync.OnceFunc(func() { close(accepting) })}) }()
	<-accepting // an earlier Stop would leave the socket open
	t.Cleanup(func() {
		server.Stop()
		require.NoError(t, <-served)
	})
}

// spec returns a component of the program. The settings have the form "name=value".
func (p *program) spec(category string, settings ...string) component.Spec {
	s := component.Spec{
		Name: "mine", Type: category + ".memory", Version: "v1", Metadata: make(map[string]string), InitTimeout: time.Minute,
		Sockets: &resource.Sockets{Folder: p.dir, MaxMessage: 4 << 20},
	}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		s.Metadata[name] = value
	}
	return s
}

// open opens a component until the end of the test.
func open(t *testing.T, owner component.Owner, s component.Spec) {
	t.Helper()
	require.NoError(t, owner.Open(t.Context(), s))
	t.Cleanup(func() { require.NoError(t, owner.Close(context.WithoutCancel(t.Context()), s.Name)) })
}

func TestSharedSuites(t *testing.T) {
	t.Run("state", func(t *testing.T) { statetest.Run(t, start(t).spec("state"), statetest.KeyLists) })
	t.Run("pubsub", func(t *testing.T) {
		p := start(t)
		pubsubtest.Run(t, pubsubtest.Broker{Component: p.spec("pubsub"), Copies: true, Blocks: true, FixedTopics: true, Disconnect: func() {
			p.server.Stop()
			p.run(t)
		}})
	})
	t.Run("pubsub with batches", func(t *testing.T) {
		refused := &envelope.Event{Metadata: map[string]string{"fail": "too late"}}
		pubsubtest.RunBatches(t, pubsubtest.Broker{Component: start(t).spec("pubsub", "bulk=true"), Refused: refused})
	})
}
