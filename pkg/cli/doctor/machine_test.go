package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gofrs/flock"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/embed/embedtest"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// program responds with its version, as the real one does.
func program(version string) string { return "#!/bin/sh\necho " + version + "\n" }

func installSource(t *testing.T, version string) install.Source {
	t.Helper()
	programs := map[string]string{"daprd": program(version), "controlplane": program(version)}
	return install.Source{Payload: embedtest.Payload(t, version, programs), Beside: t.TempDir(), Version: version}
}

// healthy is a machine on which nothing is wrong: the runtime is installed, and
// nothing runs.
func healthy(t *testing.T) *Machine {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("the programs of this test are shell scripts")
	}
	l := layout.Layout{Root: filepath.Join(t.TempDir(), layout.FolderName)}
	m := ThisMachine(l, installSource(t, "1.2.3"), []string{"PATH=" + os.Getenv("PATH")}, func(string) string { return "" }, time.Now)
	// Other programs of the machine that runs the test must not show up.
	m.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if _, port, err := net.SplitHostPort(address); err == nil {
			for _, w := range wellKnown {
				if port == strconv.Itoa(w.port) {
					return nil, errors.New("refused")
				}
			}
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	m.Resolve = func(context.Context, string) ([]string, error) { return []string{"::1", "127.0.0.1"}, nil }
	m.DiskFree = func(string) (uint64, error) { return 8 << 30, nil }
	m.Outbound = func(context.Context, instances.Instance) (bool, string, error) { return true, "", nil }
	m.PortOwner = func(int) (string, int, bool) { return "", 0, false }
	_, err := install.Init(t.Context(), l, m.Source, install.InitOptions{})
	require.NoError(t, err)
	return m
}

// of returns what the check with the name finds beside what is in order.
func of(t *testing.T, m *Machine, name string) []Finding {
	t.Helper()
	var bad []Finding
	known := false
	for _, c := range machineChecks {
		known = known || c.name == name
	}
	require.True(t, known, "no check %s", name)
	for _, f := range m.Examine(t.Context()) {
		if f.Check == name && f.Level != OK {
			bad = append(bad, f)
		}
	}
	return bad
}

func TestAWarningAboutAResourceStatesOnlyItsOwnEffect(t *testing.T) {
	m := healthy(t)
	write(t, filepath.Join(m.Layout.Components(), "orders.yaml"), "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: orders}\n"+
		"spec: {pubsubname: pubsub, topic: orders, routes: {rules: [{startWorkflow: {name: order, id: event.data.id}}]}}\n")
	found := of(t, m, "resources")
	require.Len(t, found, 1)
	require.Contains(t, found[0].Found, "is retried without end: add a deadLetterTopic")
	require.Empty(t, found[0].Why)
}

func TestAHealthyMachine(t *testing.T) {
	m := healthy(t)
	findings := m.Examine(t.Context())
	for _, f := range findings {
		require.Equal(t, OK, f.Level, "%+v", f)
		require.NotEmpty(t, f.Found)
	}
	require.Equal(t, Summary{OK: len(findings)}, Summarize(findings))
}

func write(t *testing.T, path, content string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
}

// listen returns the port of a server that accepts.
func listen(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

func register(t *testing.T, m *Machine, i instances.Instance) {
	t.Helper()
	r, err := instances.Register(m.Layout.Instances(), i)
	require.NoError(t, err)
	t.Cleanup(func() { r.Close() })
}

// abandon leaves what a killed sidecar does.
func abandon(t *testing.T, m *Machine, i instances.Instance) {
	t.Helper()
	dir := m.Layout.Instances()
	data, err := json.Marshal(i)
	require.NoError(t, err)
	name := filepath.Join(dir, i.AppID+"@@"+strconv.Itoa(i.PID))
	write(t, name+".json", string(data))
	write(t, name+".lock", "")
}

// yamlOf is a Component.
func yamlOf(name, typ, metadata string) string {
	return strings.Join([]string{
		"apiVersion: dapr.io/v1alpha1", "kind: Component", "metadata: {name: " + name + "}",
		"spec:", "  type: " + typ, "  version: v1", "  metadata: " + metadata, "",
	}, "\n")
}

// testMachine is a machine whose parts a test breaks.
type testMachine struct {
	*Machine
	t *testing.T
}

// TestEveryCheckFindsItsFault breaks one thing after the other.
func TestEveryCheckFindsItsFault(t *testing.T) {
	for _, tt := range []struct {
		name, check string
		breaks      func(testMachine)
		level       Level
		found, fix  string
		// fixable tells that Repair fixes it.
		fixable bool
	}{
		{"no runtime", "folder", func(m testMachine) { require.NoError(m.t, os.RemoveAll(m.Layout.Root)) },
			Info, "there is no runtime directory", "dapr init", false},
		{"a file in its place", "folder", func(m testMachine) {
			require.NoError(m.t, os.RemoveAll(m.Layout.Root))
			write(m.t, m.Layout.Root, "")
		}, Error, "is a file, but must be a directory", "move it away", false},
		{"writable by others", "folder", func(m testMachine) { require.NoError(m.t, os.Chmod(m.Layout.Root, 0o777)) },
			Error, ".dapr are 0777", "chmod 0755 ", true},
		{"programs that cannot be run", "folder", func(m testMachine) { require.NoError(m.t, os.Chmod(m.Layout.ControlPlane(), 0o644)) },
			Error, "controlplane are 0644", "chmod 0744 ", true},
		{"readable state", "folder", func(m testMachine) { require.NoError(m.t, os.Chmod(m.Layout.Data(), 0o755)) },
			Warning, "data are 0755", "chmod 0700 ", true},
		{"somebody else's files", "folder", func(m testMachine) { m.UserID++ },
			Error, "belong to the user ", "sudo chown -R ", false},
		{"a full disk", "disk", func(m testMachine) { m.DiskFree = func(string) (uint64, error) { return 5 << 20, nil } },
			Error, "only 5.0 MiB free", "make room", false},
		{"a disk that is almost full", "disk", func(m testMachine) { m.DiskFree = func(string) (uint64, error) { return 500 << 20, nil } },
			Warning, "only 500.0 MiB free", "make room", false},
		{"a disk that does not tell", "disk", func(m testMachine) {
			m.DiskFree = func(string) (uint64, error) { return 0, errors.New("no response") }
		}, Warning, "the check failed: free space at ", "", false},
		{"a clock that is late", "clock", func(m testMachine) {
			m.Now = func() time.Time { return time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC) }
		}, Error, "the clock says 1970-01-01", "set the clock", false},
		{"no loopback", "loopback", func(m testMachine) {
			m.Dial = func(context.Context, string, string) (net.Conn, error) {
				return nil, errors.New("network is unreachable")
			}
		}, Error, "no connection over 127.0.0.1: network is unreachable", "ip link set lo up", false},
		{"another localhost", "loopback", func(m testMachine) {
			m.Resolve = func(context.Context, string) ([]string, error) { return []string{"10.0.0.1"}, nil }
		}, Warning, "localhost resolves to 10.0.0.1, not 127.0.0.1", "hosts file", false},
		{"a proxy", "proxy", func(m testMachine) {
			m.Getenv = func(name string) string {
				return map[string]string{"http_proxy": "http://proxy:3128", "no_proxy": "localhost,.example.com"}[name]
			}
		}, Warning, "http_proxy is set, and NO_PROXY does not exclude 127.0.0.1", "export NO_PROXY=", false},
		{"another version", "version", func(m testMachine) { m.Source = installSource(m.t, "1.3.0") },
			Info, "the CLI has version 1.3.0, the runtime 1.2.3", "dapr init", false},
		{"the daprd of another Dapr", "version", func(m testMachine) {
			require.NoError(m.t, os.Remove(m.Layout.Inventory()))
		}, Warning, "has version 1.2.3, and was not installed by this dapr", "dapr init", false},
		{"a damaged CLI", "payload", func(m testMachine) {
			m.Source.Payload.(fstest.MapFS)[embed.ProgramsFile] = installSource(m.t, "6.6.6").Payload.(fstest.MapFS)[embed.ProgramsFile]
		}, Error, "a program inside this dapr is damaged: controlplane: ", "install dapr again", false},
		{"a damaged program", "programs", func(m testMachine) {
			require.NoError(m.t, os.WriteFile(m.Layout.Daprd(), []byte(program("1.2.4")), 0o700))
		}, Error, "has changed since it was installed", fixCommand, true},
		{"a missing program", "programs", func(m testMachine) { require.NoError(m.t, os.Remove(m.Layout.Daprd())) },
			Error, "daprd is missing", fixCommand, true},
		{"half an installation", "leftovers", func(m testMachine) {
			write(m.t, filepath.Join(m.Layout.Bin(), ".daprd.new123"), "half")
			write(m.t, filepath.Join(m.Layout.Root, "init.lock"), "")
		}, Warning, "2 files left by an interrupted installation", fixCommand, true},
		{"a killed sidecar", "registry", func(m testMachine) {
			dir, err := os.MkdirTemp("", "sock") //nolint:usetesting // t.TempDir is too long a path for a socket on some systems
			require.NoError(m.t, err)
			m.t.Cleanup(func() { os.RemoveAll(dir) })
			l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "dapr-orders-http.socket"), Net: "unix"})
			require.NoError(m.t, err)
			l.SetUnlinkOnClose(false)
			require.NoError(m.t, l.Close())
			abandon(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7, SocketDir: dir})
		}, Warning, "1 registry entry of sidecars that are gone: orders@@7; and their sockets: ", fixCommand, true},
		{"a broken entry", "registry", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7})
			write(m.t, filepath.Join(m.Layout.Instances(), "orders@@7.json"), "{")
		}, Error, "the registry entry of a running sidecar cannot be read", "end process 7", false},
		{"a run without its dapr run", "processes", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7})
			m.Abandoned = func(i instances.Instance) bool { return i.PID == 7 }
		}, Warning, "the sidecar of orders (process 7) still runs", "dapr stop --app-id orders", false},
		{"a sidecar nobody knows", "processes", func(m testMachine) {
			// The check reads the command line of this process, so no system may have one of this ID.
			m.Processes = func(string) ([]int, error) { return []int{777777777}, nil }
		}, Warning, "process 777777777 is a sidecar of ", "end process 777777777", false},
		{"a taken port", "ports", func(m testMachine) {
			m.Dial = dialAll
			m.PortOwner = func(port int) (string, int, bool) { return "nginx", 12, port == 3500 }
		}, Info, "port 3500 (HTTP API) is taken by nginx (process 12)", "nothing", false},
		{"a sidecar that has it", "ports", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7, HTTPPort: 3500})
			m.Dial = dialAll
		}, Info, "the sidecar of orders has port 3500 (HTTP API)", "", false},
		{"a port that another has", "sidecars", func(m testMachine) {
			port := listen(m.t)
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7, GRPCPort: port})
			m.PortOwner = func(int) (string, int, bool) { return "nginx", 12, true }
		}, Error, "(gRPC API), but nginx (process 12) does", "dapr stop --app-id orders", false},
		{"a sidecar that hangs", "sidecars", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7, Address: onLoopback(servers.FreePortNumber(m.t))})
		}, Error, "(calls from other sidecars)", "dapr logs --app-id orders", false},
		{"a sidecar that is not ready", "sidecars", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7})
			m.Outbound = func(context.Context, instances.Instance) (bool, string, error) {
				return false, "component statestore: refused", nil
			}
		}, Warning, "the sidecar of orders is not ready: component statestore: refused", "dapr logs --app-id orders", false},
		{"an old version of a component", "sidecars", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7, Extended: map[string]string{"outdated": "component statestore: refused"}})
		}, Warning, "cannot be opened: component statestore: refused", "dapr logs --app-id orders", false},
		{"a sidecar that does not respond", "sidecars", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7})
			m.Outbound = func(context.Context, instances.Instance) (bool, string, error) {
				return false, "", errors.New("timeout")
			}
		}, Error, "the sidecar of orders (process 7) does not respond: timeout", "dapr logs --app-id orders", false},
		{"an app that listens elsewhere", "sidecars", func(m testMachine) {
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7, AppPort: servers.FreePortNumber(m.t)})
		}, Warning, "the app orders does not listen on port ", "--app-port PORT", false},
		{"an app in a crash loop", "sidecars", func(m testMachine) {
			history := map[string]string{apps.HistoryKey: (&apps.History{Failures: 2}).JSON()}
			register(m.t, m.Machine, instances.Instance{AppID: "orders", PID: 7, AppPort: servers.FreePortNumber(m.t), Extended: history})
		}, Warning, "because it keeps crashing", "dapr logs --app-id orders", false},
		{"a mistake in a component", "resources", func(m testMachine) {
			write(m.t, filepath.Join(m.Layout.Components(), "s.yaml"), strings.Replace(yamlOf("s", "state.redis", "[]"), "metadata: []", "metdata: [{name: enableTLS}]", 1))
		}, Error, "did you mean metadata?", "edit line 7 of ", false},
		{"a mistake in the Configuration", "resources", func(m testMachine) { write(m.t, m.Layout.Config(), "spec: {secrts: {}}\n") },
			Error, "did you mean secrets?", "edit line 1 of ", false},
		{"a variable in the Configuration", "resources", func(m testMachine) {
			m.Env = append(m.Env, "SECTION=secrts")
			write(m.t, m.Layout.Config(), "spec:\n  ${SECTION}: {}\n")
		}, Error, "did you mean secrets?", "edit line 2 of ", false},
		{"an unknown category", "resources", func(m testMachine) {
			write(m.t, filepath.Join(m.Layout.Components(), "s.yaml"), yamlOf("s", "stat.redis", "[]"))
		}, Error, `unknown category "stat"; did you mean state?`, "edit line 5 of ", false},
		{"a missing secret store", "resources", func(m testMachine) {
			write(m.t, filepath.Join(m.Layout.Components(), "s.yaml"), yamlOf("s", "state.redis", "[{name: redisHost, value: h}, {name: redisPassword, secretKeyRef: {name: a, key: b}}]")+"auth: {secretStore: vault}\n")
		}, Error, `there is no secret store "vault"`, "edit line 8 of ", false},
		{"a server that is down", "services", func(m testMachine) {
			write(m.t, filepath.Join(m.Layout.Components(), "s.yaml"), yamlOf("s", "pubsub.rabbitmq", "[{name: connectionString, value: 'amqp://localhost:"+strconv.Itoa(servers.FreePortNumber(m.t))+"'}]"))
		}, Warning, "the component s (pubsub.rabbitmq) needs a server at localhost:", "start the server, or change connectionString in ", false},
		{"old logs", "logs", func(m testMachine) {
			path := filepath.Join(m.Layout.Logs(), "a_run_20200101000000.log")
			write(m.t, path, "line\n")
			old := time.Now().Add(-40 * 24 * time.Hour)
			require.NoError(m.t, os.Chtimes(path, old, old))
		}, Info, "1 log in ", "-mtime +30 -delete", false},
		{"many logs", "logs", func(m testMachine) {
			path := filepath.Join(m.Layout.Logs(), "a_run_20200101000000.log")
			write(m.t, path, "")
			require.NoError(m.t, os.Truncate(path, 600<<20)) // a hole, not written
		}, Warning, "600.0 MiB", "-mtime +30 -delete", false},
		{"another Dapr's programs", "other-installation", func(m testMachine) { write(m.t, filepath.Join(m.Layout.Bin(), "placement"), "") },
			Info, "1 program of another Dapr installation: ", "dapr_redis", false},
		{"somebody's file", "other-installation", func(m testMachine) { write(m.t, filepath.Join(m.Layout.Bin(), "notes.txt"), "") },
			Info, "that dapr did not install: ", "remove what you do not need", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := healthy(t)
			tt.breaks(testMachine{m, t})
			found := of(t, m, tt.check)
			require.NotEmpty(t, found)
			require.Equal(t, tt.level, found[0].Level)
			require.Contains(t, found[0].Found, tt.found)
			require.Contains(t, found[0].Fix, tt.fix)
			require.Equal(t, tt.fixable, found[0].Fixable)
			if !tt.fixable {
				return
			}
			for _, r := range Repair(t.Context(), found) {
				require.Empty(t, r.Error)
				require.NotEmpty(t, r.Done)
				require.Equal(t, tt.check, r.Check)
			}
			require.Empty(t, of(t, m, tt.check), "it is fixed")
		})
	}
}

// dialAll connects to whatever is asked for.
func dialAll(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		_, _ = server.Write([]byte("dapr"))
		server.Close()
	}()
	return client, nil
}

func TestNothingInUseIsRemoved(t *testing.T) {
	m := healthy(t)
	write(t, filepath.Join(m.Layout.Bin(), ".daprd.new1"), "")
	lock := flock.New(filepath.Join(m.Layout.Root, "init.lock"))
	require.NoError(t, lock.Lock())
	require.Empty(t, of(t, m, "leftovers"), "an installation is under way")
	require.NoError(t, lock.Unlock())

	register(t, m, instances.Instance{AppID: "orders", PID: 7})
	require.Empty(t, of(t, m, "registry"))
}

func TestFailedRepair(t *testing.T) {
	f := problem("x").WithRepair(func(context.Context) (string, error) { return "", errors.New("no way") })
	f.Check = "programs"
	require.Equal(t, []Repaired{{Check: "programs", Error: "no way"}}, Repair(t.Context(), []Finding{okay("y"), f}))
}

func TestExamineIsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Empty(t, healthy(t).Examine(ctx))
}

func TestEveryCheckIsNamedOnceAndDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/troubleshooting.md")
	require.NoError(t, err)
	machine, cluster, ok := strings.Cut(string(page), "\n### Checks in a cluster\n")
	require.True(t, ok)
	documented := func(name, in string, seen map[string]bool) {
		require.False(t, seen[name], "two checks named %s", name)
		require.Regexp(t, "\n\\| [^|]*`"+name+"`", in, "no row of docs/reference/troubleshooting.md lists the check")
		seen[name] = true
	}
	seen := make(map[string]bool)
	for _, c := range machineChecks {
		documented(c.name, machine, seen)
	}
	seen = make(map[string]bool)
	for _, c := range clusterChecks {
		documented(c.name, cluster, seen)
	}
}

func TestFew(t *testing.T) {
	require.Equal(t, "a, b", few([]string{"b", "a"}))
	require.Equal(t, "a, b, c, d, e and 2 more", few([]string{"g", "f", "e", "d", "c", "b", "a"}))
}

func TestARuntimeDirectoryThatCannotBeMade(t *testing.T) {
	m := healthy(t)
	home := t.TempDir()
	m.Layout.Root = filepath.Join(home, layout.FolderName)
	target := filepath.Join(home, "gone")
	require.NoError(t, os.Symlink(target, m.Layout.Root))
	found := of(t, m, "folder")
	require.Len(t, found, 1)
	require.Equal(t, Error, found[0].Level)
	require.Equal(t, m.Layout.Root+" is a link to "+target+", which does not exist", found[0].Found)
	require.Equal(t, "mkdir -p "+target+", or: rm "+m.Layout.Root, found[0].Fix)

	// Where nobody may write, not even root.
	if _, err := os.Stat("/proc/self"); err == nil {
		m.Layout.Root = "/proc/self/.dapr"
		found = of(t, m, "folder")
		require.Len(t, found, 1)
		require.Equal(t, Error, found[0].Level)
		require.Contains(t, found[0].Fix, "--runtime-path")
	}
}

func TestADirectoryThatIsAFile(t *testing.T) {
	m := healthy(t)
	require.NoError(t, os.RemoveAll(m.Layout.Instances()))
	write(t, m.Layout.Instances(), "x")
	found := of(t, m, "folder")
	require.Len(t, found, 1)
	require.Equal(t, m.Layout.Instances()+" is a file, but must be a directory", found[0].Found)
	require.False(t, found[0].Fixable)
	for _, f := range m.Examine(t.Context()) {
		if f.Level == Error || f.Level == Warning {
			require.NotEmpty(t, f.Fix, f.Found)
		}
	}
}

func TestReadOnlyDirectory(t *testing.T) {
	m := healthy(t)
	require.NoError(t, os.Chmod(m.Layout.Root, 0o555))
	found := of(t, m, "folder")
	require.Len(t, found, 1)
	require.Equal(t, "you cannot use it yourself", found[0].Why)
	Repair(t.Context(), found)
	require.Empty(t, of(t, m, "folder"))
}
