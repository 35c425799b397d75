package regressions

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const (
	// A run ends when it has had no new note for a while: for lateEffects once each awaited flow has succeeded or failed,
	// and otherwise for standstill, which is longer than a request waits in the sidecar.
	lateEffects = 4 * time.Second
	standstill  = 70 * time.Second
	// longestRun ends a run that keeps making progress.
	longestRun = 10 * time.Minute
	// outageStart is the time from the first orders to the outage.
	outageStart = 2 * time.Second
)

// play runs a scenario with the programs in a directory and with servers of its own, and returns each flow's outcome.
func play(t *testing.T, programs string, s scenario, awaited []int) []outcome {
	t.Helper()
	notes := filepath.Join(t.TempDir(), "notes")
	machine := rig.NewMachineOf(t, absolute(t, programs))
	w := newWorld(t, s, serveWebService(t, notes))
	port := servers.FreePortNumber(t)
	sidecar := machine.Start("shop", rig.Given{AppPort: port, Resources: w.resources, Env: []string{"GOMEMLIMIT=" + s.MemoryLimit}})

	flows, err := json.Marshal(s.flows)
	require.NoError(t, err)
	cmd := exec.Command("node", "app.mjs")
	if s.Language == "python" {
		cmd = exec.Command(absolute(t, "../../.cache/python/1.19/bin/python"), "-B", "-u", "app.py")
	}
	cmd.Env = []string{
		"FLOWS=" + string(flows), "NOTES=" + notes, fmt.Sprint("BACKLOG=", s.Backlog), fmt.Sprint("APP_PORT=", port),
		fmt.Sprint("DAPR_HTTP_PORT=", sidecar.HTTPPort), fmt.Sprint("DAPR_GRPC_PORT=", sidecar.GRPCPort),
	}
	app := rig.Run(t, cmd)
	eventually.Within(t, 4*rig.Deadline, func() bool { // several apps load their SDKs at once
		require.True(t, app.Running(), "the app has ended")
		return strings.Contains(app.Log(), "submitting orders")
	}, "the app submits orders")
	w.disturb(s, machine)
	outcomes := awaitOutcomes(t, s.flows, awaited, notes)
	if testing.Verbose() {
		t.Logf("%+v\n%s\n%s\n%q", s.settings, sidecar.Log(), app.Log(), outcomes)
	}
	return outcomes
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	require.NoError(t, err)
	return path
}

// serveWebService returns the URL of a service that notes each request, and takes as long as the request says.
func serveWebService(t *testing.T, notes string) string {
	t.Helper()
	file, err := os.OpenFile(notes, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	t.Cleanup(func() { file.Close() })
	mux := http.NewServeMux()
	mux.HandleFunc("/{order}/{key}/{latency}", func(w http.ResponseWriter, r *http.Request) {
		size, err := io.Copy(io.Discard, r.Body)
		if err != nil {
			return
		}
		fmt.Fprintln(file, r.PathValue("order"), "sent", r.PathValue("key"), size)
		latency, _ := time.ParseDuration(r.PathValue("latency"))
		time.Sleep(latency)
		fmt.Fprint(w, r.PathValue("key"))
	})
	return fmt.Sprint("http://127.0.0.1:", rig.ServeApp(t, mux))
}

func awaitOutcomes(t *testing.T, flows []flow, awaited []int, notes string) (outcomes []outcome) {
	t.Helper()
	var size, distinct int
	var undecided bool
	progress := time.Now()
	eventually.Holds(longestRun, func() bool {
		text, err := os.ReadFile(notes)
		require.NoError(t, err)
		if outcomes == nil || len(text) > size {
			size = len(text)
			outcomes = parseNotes(flows, string(text))
			undecided = slices.ContainsFunc(awaited, func(i int) bool { return !outcomes[i].failed() && !outcomes[i].succeeded(flows[i]) })
			// A handler that repeats without end makes no progress.
			if n := len(slices.Compact(slices.Sorted(strings.Lines(string(text))))); n > distinct {
				distinct = n
				progress = time.Now()
			}
		}
		if undecided {
			return time.Since(progress) > standstill
		}
		return time.Since(progress) > lateEffects
	})
	return outcomes
}
