package sdks

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/rueidis"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

var checkPrograms = sync.OnceValues(func() (string, error) {
	return programs.BuildWithLaunchers("../..", "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane", "./test/sdks/orders")
})

// shop is an app with a worker "orders", which each SDK has. The worker's arguments are the activities of the workflow
// "order", and ?NAME is one behind a patch. An activity whose name is the input never ends.
type shop struct {
	*app
	t      *testing.T
	world  *world
	bin    string
	worker *rig.Process
	// ran is the file in which activities note their runs.
	ran string
	// started has the IDs of the instances.
	started []string
}

func newShop(t *testing.T, given rig.Given) *shop {
	t.Helper()
	bin, err := checkPrograms()
	require.NoError(t, err)
	w := newWorld(t)
	return &shop{app: w.newApp("shop", "", given), t: t, world: w, bin: bin, ran: filepath.Join(t.TempDir(), "ran")}
}

// start starts an instance, and waits until the history of the instance with the id until has a text.
func (s *shop) start(name, id, item, until, text string) {
	s.t.Helper()
	request, err := json.Marshal(workflowapi.StartRequest{Name: name, ID: id, Input: new(fmt.Sprintf("%q", item))})
	require.NoError(s.t, err)
	eventually.True(s.t, func() bool {
		return s.Call(http.MethodPost, workflowapi.Path, string(request)).Status == http.StatusCreated
	}, "%s starts", id)
	eventually.True(s.t, func() bool {
		return strings.Contains(s.Call(http.MethodGet, workflowapi.InstancePath(until, workflowapi.HistoryPart), "").Body, text)
	}, "the history of %s has %s", until, text)
	s.started = append(s.started, id, until)
}

// freeze ends the worker. When the test ends, nothing may have been written to the store, and no activity may have run.
func (s *shop) freeze() {
	s.t.Helper()
	s.worker.Kill()
	// The sidecar takes over the instances that have unfinished work, which is a write. A recovery returns after that.
	s.WaitLog("starts and events are stored")
	for _, id := range s.started {
		response := s.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Recover), "{}")
		require.Less(s.t, response.Status, http.StatusMultipleChoices, response.Body)
	}
	require.NoError(s.t, os.RemoveAll(s.ran))
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{s.world.redis}, DisableCache: true})
	require.NoError(s.t, err)
	ctx := context.WithoutCancel(s.t.Context())
	writes := func() string {
		info, err := client.Do(ctx, client.B().Info().Section("persistence").Build()).ToString()
		require.NoError(s.t, err)
		return regexp.MustCompile(`rdb_changes_since_last_save:[1-9]\d*`).FindString(info)
	}
	// A parent that has repeated the start of its child commits once more, within a quarter of a second.
	var before string
	eventually.True(s.t, func() bool {
		before = writes()
		time.Sleep(2 * time.Second)
		return before == writes()
	}, "the takeover ends")
	require.NotEmpty(s.t, before)
	s.t.Cleanup(func() {
		defer client.Close()
		assert.Equal(s.t, before, writes())
		assert.NoFileExists(s.t, s.ran)
	})
}

// check runs "dapr workflow check", and returns its standard output and its status lines.
func (s *shop) check(code int, args ...string) (report, status string) {
	s.t.Helper()
	var out, errOut bytes.Buffer
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.bin, "dapr"), slices.Concat([]string{"workflow", "check", "--turn-timeout", "2m"}, args)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.home, &out, &errOut
	cmd.Env = []string{"HOME=" + s.home, "PATH=" + os.Getenv("PATH"), "RAN=" + s.ran, programs.WatchRaces(s.t)}
	err := cmd.Run()
	require.Equal(s.t, code, cmd.ProcessState.ExitCode(), "%v: %v\n%s\n%s", args, err, &out, &errOut)
	return out.String(), errOut.String()
}

func TestCheckFindsChangedSteps(t *testing.T) {
	tier.Second(t, "needs the SDKs of three languages")
	t.Parallel()
	for name, sdk := range map[string]struct {
		command []string
		// waits is in the history of an instance that has run its activities.
		waits, fix string
	}{
		"go":              {nil, "timerCreated", "ctx.IsPatched"},
		"python":          {python(t, "1.19", "orders.py"), "timerCreated", "ctx.is_patched"},
		"javascript-3.18": {javascript(t, "3.18", "orders.mjs"), `"taskScheduledId":3`, "under another name"},
		"javascript-3.19": {javascript(t, "3.19", "orders.mjs"), `"taskScheduledId":3`, "ctx.isPatched"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, rig.Given{})
			if sdk.command == nil {
				sdk.command = []string{filepath.Join(s.bin, "orders")}
			}
			code := func(steps string) []string { return slices.Concat([]string{"--"}, sdk.command, strings.Fields(steps)) }
			s.worker = s.spawn(t, code("reserve charge pack")[1:], "RAN="+s.ran)
			s.start("order", "waiting", "tea", "waiting", sdk.waits)
			s.start("order", "charging", "charge", "charging", `"name":"charge"`)
			s.freeze()

			report, _ := s.check(1, code("charge reserve pack")...)
			assert.Contains(t, report, "2 of 2 would break: step 1 of order was reserve, and is now charge\n  Instances: waiting, charging\n")
			assert.Contains(t, report, sdk.fix)

			report, _ = s.check(1, code("reserve pay pack")...)
			assert.Contains(t, report, "2 of 2 would break: step 2 of order was charge, and is now pay\n")
			assert.Contains(t, report, "The activity charge is still open")

			report, _ = s.check(1, code("reserve charge")...)
			assert.Contains(t, report, "1 of 2 would break: step 3 of order was pack, and is now missing\n  Instances: waiting\n")

			report, status := s.check(0, code("?audit reserve ?tax charge pack")...)
			assert.Empty(t, report)
			assert.Contains(t, status, "The new code fits 2 of 2 instance(s) of shop")
		})
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	s := newShop(t, rig.Given{})
	orders := filepath.Join(s.bin, "orders")
	s.worker = s.spawn(t, []string{orders, "reserve"}, "RAN="+s.ran, "VERSION=v1")
	for _, id := range []string{"crash", "hang", "suspended", "done"} {
		s.start("order", id, id, id, "timerCreated")
	}
	s.start("refund", "refund", "tea", "refund", "timerCreated")
	s.start("parent", "parent", "tea", "child", "timerCreated")
	post := func(path, body string) {
		response := s.Call(http.MethodPost, path, body)
		require.Less(t, response.Status, http.StatusMultipleChoices, response.Body)
	}
	post(workflowapi.InstancePath("suspended", workflowapi.Suspend), "{}")
	post(workflowapi.InstancePath("done", workflowapi.Terminate), "{}")
	post(workflowapi.Path, fmt.Sprintf(`{"name": "gone", "instanceID": "later", "startTime": %q}`, time.Now().Add(time.Hour).Format(time.RFC3339)))
	s.freeze()

	// The new code gets the app's components, of which the state store is the one with the instances.
	components := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(components, "all.yaml"), []byte(s.world.components), 0o600))
	text, status := s.check(1, "--resources-path", components, "--save", "saved", "-o", "json", "--", "env", "VERSION=v2", orders, "eager", "crash", "reserve")
	assert.Contains(t, status, "Saved 7 instance(s) in saved. The files hold the app's data")
	assert.Contains(t, status, "Real: none.")
	var report struct {
		SDK             string
		Checked, Failed int
		Findings        []struct {
			Message     string
			InstanceIDs []string
		}
	}
	require.NoError(t, json.Unmarshal([]byte(text), &report))
	assert.Equal(t, "{go 7 3 [{the worker exits with code 2 on order [crash]} {the version v1 of refund is not registered [refund]} "+
		"{the workflow gone is not registered [later]}]}", fmt.Sprint(report))

	text, _ = s.check(1, "--from", "saved", "--filter-name", "order", "--turn-timeout", "5s", "--", orders, "hang", "crash", "reserve")
	assert.Contains(t, text, "would break: the worker does not respond within 5s on order\n  Instances: hang")
	assert.Contains(t, text, `  | panic: no \x1b[2Jstock`)

	s.check(0, "--from", "saved", "--filter-name", "order", "--", orders, "reserve") // without the blocking call and the panic

	// The fix for a slow worker is a longer --turn-timeout, which is what check passes.
	slow := []string{"--from", "saved", "--filter-name", "refund", "--", "env", "VERSION=v1", "SLOW=1", orders}
	text, _ = s.check(1, append([]string{"--turn-timeout", "10ms"}, slow...)...)
	assert.Contains(t, text, "If it is only slow, raise --turn-timeout.")
	s.check(0, slow...)

	_, status = s.check(0, "--from", "saved", "--filter-name", "child", "--", orders)
	assert.Contains(t, status, "fits 1 of 1")

	text, _ = s.check(1, "--filter-status", "TERMINATED,SUSPENDED", "--", orders, "pay")
	assert.Contains(t, text, "2 of 2 would break: step 1 of order was reserve, and is now pay\n  Instances: suspended, done\n")

	_, status = s.check(1, "--resources-path", components, "--real", "secrets", "--", orders, "eager")
	assert.Contains(t, status, "exited with code 1 before it has connected a workflow worker. Its last output:\n  the secret store is real")
	_, status = s.check(1, "--resources-path", components, "--real", "store", "--", orders)
	assert.Contains(t, status, "--real store: only a secret store can stay real")
	_, status = s.check(0, "--filter-name", "nothing", "--", orders)
	assert.Contains(t, status, "Nothing was checked")
}
