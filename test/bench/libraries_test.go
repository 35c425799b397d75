package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/programs"
)

const (
	repositoryRoot = "../.."
	libraryTurn    = 100 * time.Millisecond
)

// libraryEdits turn the sidecar into the baseline of BenchmarkLibraries. They apply only to its build.
var libraryEdits = []struct{ file, from, to string }{
	// http.Transport calls the app. It has the same sockets as our client, 1,024 idle connections and no compression.
	{"pkg/runtime/app/http.go", "newClient(t)", "t"},
	// go-redis sends all commands of the state store.
	{"pkg/drivers/state/redis/redis.go", "s.pipeline, err = newPipeline(settings)", ""},
	// It gets the same advantages as rueidis: a read is a single command, a write names its script by the hash, and the
	// sockets are the cheaper ones.
	{"pkg/drivers/state/redis/read.go", "read := s.readAll(ctx, []state.GetRequest{*r})[0]", `
		if fields, err := s.client.HGetAll(ctx, r.Key).Result(); err == nil {
			return fromHash(r.Key, fields)
		}
		read := s.readAll(ctx, []state.GetRequest{*r})[0]`},
	{"pkg/drivers/state/redis/write.go", `c.command("eval", writeScript)`, `c.command("evalsha", writeScriptHash)`},
	{"pkg/drivers/client/redisclient/dial.go", "import (", `import (sockets "github.com/hyperdapr/dapr/pkg/network/socket"`},
	{"pkg/drivers/client/redisclient/dial.go", "group.Add(conn)", "group.Add(sockets.Conn(conn))"},
}

// libraryOverlay writes the edited files, and returns the argument of "go build -overlay" for them.
func libraryOverlay(tb testing.TB) string {
	tb.Helper()
	dir := tb.TempDir()
	replace := make(map[string]string)
	for i, edit := range libraryEdits {
		current, edited := replace[edit.file]
		if !edited {
			current = filepath.Join(repositoryRoot, edit.file)
		}
		source, err := os.ReadFile(current)
		require.NoError(tb, err)
		require.Equal(tb, 1, strings.Count(string(source), edit.from), "%s must contain %q once: update libraryEdits", edit.file, edit.from)
		replace[edit.file] = filepath.Join(dir, strconv.Itoa(i)+".go")
		require.NoError(tb, os.WriteFile(replace[edit.file], []byte(strings.Replace(string(source), edit.from, edit.to, 1)), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(tb, err)
	file := filepath.Join(dir, "overlay.json")
	require.NoError(tb, os.WriteFile(file, overlay, 0o600))
	return file
}

func TestLibraryEditsApply(t *testing.T) { libraryOverlay(t) }

func buildSidecar(b *testing.B, flags ...string) string {
	b.Helper()
	program := filepath.Join(b.TempDir(), "daprd")
	cmd := exec.CommandContext(b.Context(), "go", "build", "-o", program)
	cmd.Args = append(append(cmd.Args, flags...), "./cmd/daprd")
	cmd.Dir = repositoryRoot
	cmd.Env = append(os.Environ(), programs.Settings()...)
	out, err := cmd.CombinedOutput()
	require.NoError(b, err, "%s", out)
	return program
}

// BenchmarkLibraries compares the sidecar with a build that calls the app with http.Transport instead of our own client,
// and Redis with go-redis instead of rueidis. Each iteration is one turn of each build.
func BenchmarkLibraries(b *testing.B) {
	builds := [2]string{buildSidecar(b), buildSidecar(b, "-overlay", libraryOverlay(b))}
	require.NoError(b, within(b.Context(), options{}, io.Discard, func(ctx context.Context, run *bench) error {
		start := func(build int, appID string, args ...string) *process {
			// As under "dapr run", the sidecar is not announced by multicast DNS.
			p, _, err := run.sidecarOf(ctx, builds[build], "DAPR_SAME_USER_ONLY=true", appID, args...)
			_, err = run.keep(p, err)
			require.NoError(b, err)
			return p
		}
		redis, err := run.keep(startRedis(ctx, run.home))
		require.NoError(b, err)
		// Each of the 32 connections gets a connection to Redis, so that none waits for the pool.
		store, err := run.component("statestore", "state.redis", map[string]string{"redisHost": redis.addr, "poolSize": "64"})
		require.NoError(b, err)
		server := httptest.NewServer(http.HandlerFunc(app))
		defer server.Close()
		appPort := strconv.Itoa(server.Listener.Addr().(*net.TCPAddr).Port)

		var oneSidecar, twoSidecars, gets, saves [2]subject
		for build := range builds {
			appID := run.appID("shop" + strconv.Itoa(build))
			callee := start(build, appID, "--resources-path", store, "--app-port", appPort)
			caller := start(build, appID+"-caller", "--resources-path", run.emptyDir())
			method, state := "/v1.0/invoke/"+appID+"/method/neworder", "/v1.0/state/statestore"
			oneSidecar[build] = subject{connect: post(callee.addr, method, order, 200), measured: []*process{callee}}
			twoSidecars[build] = subject{connect: post(caller.addr, method, order, 200), measured: []*process{caller, callee}}
			gets[build] = subject{connect: get(callee.addr, state+"/order"), measured: []*process{callee}}
			saves[build] = subject{connect: post(callee.addr, state, `[{"key":"order","value":`+value+`}]`, 204), measured: []*process{callee}}
			// This stores the value to get. The first build also loads the script for the second.
			_, err = send(ctx, saves[build].connect, 1, time.Millisecond)
			require.NoError(b, err)
		}
		compareBuilds(ctx, b, "app/one-sidecar", oneSidecar, thisProcess())
		compareBuilds(ctx, b, "app/two-sidecars", twoSidecars, thisProcess())
		compareBuilds(ctx, b, "redis/get", gets, thisProcess(), redis)
		compareBuilds(ctx, b, "redis/save", saves, thisProcess(), redis)
		return nil
	}))
}

// compareBuilds reports the median CPU time per request of our build and of the baseline, and their ratio. It does so for
// the sidecars alone, and for the total with the other processes, which run the client, the app and Redis.
func compareBuilds(ctx context.Context, b *testing.B, name string, pair [2]subject, others ...*process) {
	b.Helper()
	for _, connections := range []int{1, 32} {
		b.Run(fmt.Sprintf("%s/connections=%d", name, connections), func(b *testing.B) {
			for _, s := range pair {
				_, err := send(ctx, s.connect, connections, libraryTurn) // warms up the pools
				require.NoError(b, err)
			}
			var sidecars, total [2][]time.Duration
			for b.Loop() {
				for build, s := range pair {
					before, err := totalCPU(others)
					require.NoError(b, err)
					turn, err := measureSubject(ctx, s, connections, libraryTurn)
					require.NoError(b, err)
					after, err := totalCPU(others)
					require.NoError(b, err)
					sidecars[build] = append(sidecars[build], turn.cpu)
					total[build] = append(total[build], turn.cpu+(after-before)/time.Duration(len(turn.load.latencies)))
				}
			}
			b.ReportMetric(0, "ns/op")
			for scope, times := range map[string][2][]time.Duration{"sidecars": sidecars, "total": total} {
				ours, baseline := median(times[0]).Seconds(), median(times[1]).Seconds()
				b.ReportMetric(ours*1e6, scope+"-µs")
				b.ReportMetric(baseline*1e6, scope+"-µs-baseline")
				b.ReportMetric(ours/baseline, scope+"-ratio")
			}
		})
	}
}
