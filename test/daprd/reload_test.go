package daprd

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// write writes a file into the directory of resources.
func (s *sidecar) write(name, text string) {
	s.T.Helper()
	replaceFile(s.T, filepath.Join(s.ResourcesFolder, name), text)
}

// replaceFile changes a file in one step, so that a sidecar never finds it empty.
func replaceFile(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path+".tmp", []byte(text), 0o600))
	require.NoError(t, os.Rename(path+".tmp", path))
}

// reload sends SIGHUP and waits until the sidecar has reloaded its files.
func (s *sidecar) reload() {
	s.T.Helper()
	const done = "Dapr has reloaded"
	before := len(s.Lines(done))
	s.Signal(syscall.SIGHUP)
	eventually.True(s.T, func() bool { return len(s.Lines(done)) == before+1 }, "the sidecar reloads")
}

func TestReloadReadsTheConfiguration(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: store("mem"), Config: configuration("  api:\n    denied:\n    - {name: state}\n")})
	require.Equal(t, http.StatusNotFound, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Status)
	_, err := s.GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"})
	require.Equal(t, codes.Unimplemented, status.Code(err))
	s.Call(http.MethodPut, "/v1.0/metadata/kept", "over reloads")

	replaceFile(t, s.ConfigFile, configuration("  features: []\n"))
	s.reload()
	eventually.True(t, func() bool {
		a := s.Call(http.MethodGet, "/v1.0/state/mem/k", "")
		_, err := s.GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"})
		return a.Status == http.StatusNoContent && err == nil
	}, "the new configuration takes effect")
	require.Contains(t, s.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"kept":"over reloads"`)
	i, found := rig.Registered(t, s.Home, s.Cmd.Process.Pid)
	require.True(t, found)
	require.Equal(t, s.HTTPPort, i.HTTPPort, "the ports stay")
}

func TestABrokenReloadKeepsTheOldConfiguration(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: store("mem"), Config: configuration("  features: []\n")})
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/mem", `[{"key":"k","value":"kept"}]`).Status)
	replaceFile(t, s.ConfigFile, configuration("  accessContrl: {defaultAction: deny}\n"))
	s.Signal(syscall.SIGHUP)
	s.WaitLog("reload refused")
	refused := s.Lines("reload refused")[0]
	require.Contains(t, refused, "level=error")
	require.Contains(t, refused, s.ConfigFile+":6")
	require.Contains(t, refused, "did you mean accessControl?")
	require.Equal(t, `"kept"`, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Body, "nothing was opened anew")

	replaceFile(t, s.ConfigFile, configuration("  features: []\n"))
	s.reload()
}

// load calls the sidecar in all ways until it is stopped, and counts the
// failures.
type load struct {
	stop   atomic.Bool
	done   atomic.Int64
	failed sync.Map
	calls  sync.WaitGroup
}

func (l *load) run(name string, call func() error) {
	l.calls.Go(func() {
		for !l.stop.Load() {
			if err := call(); err != nil {
				l.failed.Store(fmt.Sprintf("%s: %v", name, err), true)
			}
			l.done.Add(1)
			time.Sleep(5 * time.Millisecond) // other tests run at the same time
		}
	})
}

func (l *load) failures() []string {
	var list []string
	l.failed.Range(func(k, _ any) bool {
		list = append(list, k.(string))
		return true
	})
	return list
}

// gauge returns a metric without labels, such as go_goroutines.
func (s *sidecar) gauge(name string) float64 {
	s.T.Helper()
	for line := range strings.Lines(s.metrics()) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			n, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			require.NoError(s.T, err)
			return n
		}
	}
	s.T.Fatal("no metric " + name)
	return 0
}

// counters returns all metrics that must never decrease, by name and labels.
func (s *sidecar) counters() map[string]float64 {
	s.T.Helper()
	all := make(map[string]float64)
	for line := range strings.Lines(s.metrics()) {
		if strings.HasPrefix(line, "dapr_component_calls_in_flight{") || strings.HasPrefix(line, "dapr_component_calls_waiting{") {
			continue // these gauges follow the load
		}
		if i := strings.LastIndexByte(line, ' '); strings.HasPrefix(line, "dapr_") && i > 0 {
			n, err := strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
			require.NoError(s.T, err)
			all[line[:i]] = n
		}
	}
	return all
}

// A new Configuration must not disturb any call.
func TestFiftyReloadsUnderLoad(t *testing.T) {
	tier.Second(t, "is a long load test")
	t.Parallel()
	home := t.TempDir()
	app := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/ticks" {
			echo(w, r)
			return
		}
		for i := 0; r.Context().Err() == nil; i++ {
			fmt.Fprintln(w, i)
			_ = http.NewResponseController(w).Flush()
			time.Sleep(time.Millisecond)
		}
	})
	config := func(i int) string {
		return configuration(fmt.Sprintf("  logging:\n    apiLogging: {enabled: %v}\n  metrics:\n    http: {excludeVerbs: false, pathMatching: [/n%d]}\n", i%2 == 0, i))
	}
	s := start(t, "callee", rig.Given{
		Home: home, Config: config(0), Args: []string{"--app-port", app},
		Resources: component("db", "state.redis", "redisHost="+servers.Redis(t)),
	})
	s.WaitFor("/v1.0/healthz")
	caller := start(t, "caller", rig.Given{Home: home})
	expect := func(want int, a rig.Answer, err error) error {
		if err == nil && a.Status != want {
			err = fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return err
	}
	// everything calls the sidecar in all ways until the load is stopped.
	everything := func(l *load) {
		single := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		l.run("save", func() error {
			a, err := s.Try(http.MethodPost, "/v1.0/state/db", `[{"key":"k","value":1}]`)
			return expect(204, a, err)
		})
		l.run("read on new connections", func() error {
			a, err := rig.Request(single, http.MethodGet, s.URL+"/v1.0/state/db/other", "")
			return expect(204, a, err)
		})
		l.run("gRPC", func() error {
			_, err := s.SaveState(t.Context(), &runtimev1.SaveStateRequest{StoreName: "db"})
			return err
		})
		l.run("call from another sidecar", func() error {
			a, err := caller.Try(http.MethodPost, "/v1.0/invoke/callee/method/x", "hello")
			return expect(200, a, err)
		})
	}
	finish := func(l *load) {
		l.stop.Store(true)
		l.calls.Wait()
		require.Empty(t, l.failures(), "of %d calls", l.done.Load())
	}

	// One stream stays open during all reloads.
	res, err := http.Get(caller.URL + "/v1.0/invoke/callee/method/ticks")
	require.NoError(t, err)
	defer res.Body.Close()
	var ticks atomic.Int64
	broken := make(chan error, 1)
	go func() {
		lines := bufio.NewScanner(res.Body)
		for lines.Scan() {
			if lines.Text() != fmt.Sprint(ticks.Load()) {
				broken <- fmt.Errorf("line %d is %q", ticks.Load(), lines.Text())
				return
			}
			ticks.Add(1)
		}
		broken <- fmt.Errorf("the stream ended after %d lines: %w", ticks.Load(), lines.Err())
	}()

	var warm load // opens the connections
	everything(&warm)
	eventually.True(t, func() bool { return warm.done.Load() > 200 }, "calls go through")
	finish(&warm)
	goroutines, files := s.gauge("go_goroutines"), s.gauge("process_open_fds")

	var l load
	everything(&l)
	before := s.counters()
	for i := 1; i <= 50; i++ {
		replaceFile(t, s.ConfigFile, config(i))
		s.reload()
		after := s.counters()
		for name, n := range before {
			require.GreaterOrEqual(t, after[name], n, "%s went back", name)
		}
		before = after
	}
	finish(&l)
	count := ticks.Load()
	eventually.True(t, func() bool { return ticks.Load() > count }, "the stream goes on")
	select {
	case err := <-broken:
		t.Fatal(err)
	default:
	}
	eventually.True(t, func() bool {
		return s.gauge("go_goroutines") <= goroutines+2 && s.gauge("process_open_fds") <= files+2
	}, "no goroutines or files are left behind")
	t.Logf("%d calls, %d lines of the stream; goroutines %v, then %v; files %v, then %v",
		l.done.Load(), ticks.Load(), goroutines, s.gauge("go_goroutines"), files, s.gauge("process_open_fds"))
}

// A reload neither waits for a long call nor ends it.
func TestRunningRequestDuringReload(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	s := start(t, "a", rig.Given{Resources: store("mem"), Args: []string{"--app-port", httpApp(t, g.ServeHTTP)}})
	s.WaitFor("/v1.0/healthz")
	running := beside(s, "/v1.0/invoke/a/method/slow")
	eventually.True(t, func() bool { return g.inside.Load() == 1 }, "the call reaches the app")
	s.reload()
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Status)
	s.reload()
	g.open()
	got := <-running
	require.NoError(t, got.err)
	require.Equal(t, "through the gate", got.Body)
}

func TestReloadWithHealthChecks(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Args: []string{"--app-port", httpApp(t, echo), "--enable-app-health-check", "--app-health-probe-interval", "3600", "--app-health-probe-timeout", "60000"}})
	s.WaitLog("app is healthy")
	var l load
	l.run("call", func() error {
		a, err := s.Try(http.MethodGet, "/v1.0/invoke/a/method/x", "")
		if err == nil && a.Status != http.StatusOK {
			err = fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return err
	})
	for range 3 {
		s.reload()
	}
	l.stop.Store(true)
	l.calls.Wait()
	require.Empty(t, l.failures())
}

// The sidecar notices changed files without a signal.
func TestResourcesThatChangeAreFollowed(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: store("mem")})
	s.write("more.yaml", store("more"))
	eventually.True(t, func() bool {
		return s.Call(http.MethodGet, "/v1.0/state/more/k", "").Status == http.StatusNoContent
	}, "the new component opens")
	s.write("broken.yaml", strings.Replace(store("broken"), "spec:", "spce:", 1))
	s.WaitLog("did you mean spec?")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/more/k", "").Status)
	require.NoError(t, os.Remove(filepath.Join(s.ResourcesFolder, "broken.yaml")))
	require.NoError(t, os.Remove(filepath.Join(s.ResourcesFolder, "more.yaml")))
	eventually.True(t, func() bool {
		return s.Call(http.MethodGet, "/v1.0/state/more/k", "").Status == http.StatusBadRequest
	}, "the removed component is gone")

	// A store that cannot be opened does not replace one that works.
	s.write("resources.yaml", component("mem", "state.sqlite", "connectionString=/missing/folder/state.db"))
	eventually.True(t, func() bool {
		return strings.Contains(s.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"outdated":"component mem: `)
	}, "the metadata says that the store is outdated")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Status)
	s.write("resources.yaml", store("mem"))
	eventually.True(t, func() bool {
		return !strings.Contains(s.Call(http.MethodGet, "/v1.0/metadata", "").Body, "outdated")
	}, "the metadata does not say that the store is outdated")
}
