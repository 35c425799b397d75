package daprd

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// callRate is not 500 by default, because other tests run at the same time.
var callRate = flag.Int("rate", 100, "calls per second while apps and sidecars are killed")

// respondOn is the environment variable that makes the test program an app on the port. The app responds with
// its port.
const respondOn = "TEST_ANSWER_ON"

func respondWithPort(port string) error {
	server := &http.Server{Addr: "127.0.0.1:" + port, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		time.Sleep(5 * time.Millisecond) // so that some calls are running at any time
		fmt.Fprint(w, port)
	})}
	server.SetKeepAlivesEnabled(false) // otherwise the sidecar keeps a varying number of connections
	return server.ListenAndServe()
}

// timedCall is a call with the times when it began and ended.
type timedCall struct {
	began, ended time.Time
	response     rig.Answer
	err          error
}

func (c *timedCall) failed() bool { return c.err != nil || c.response.Status != http.StatusOK }

// callSteadily calls the app until stop, at a constant rate, however long the responses take.
func callSteadily(client *http.Client, url string) (stop func() []*timedCall) {
	var all []*timedCall
	var running sync.WaitGroup
	end := make(chan struct{})
	running.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(*callRate))
		defer tick.Stop()
		for {
			select {
			case <-end:
				return
			case <-tick.C:
			}
			c := &timedCall{began: time.Now()}
			all = append(all, c)
			running.Go(func() {
				c.response, c.err = rig.Request(client, http.MethodPost, url, "order")
				c.ended = time.Now()
			})
		}
	})
	return func() []*timedCall {
		close(end)
		running.Wait()
		return all
	}
}

// usage is what a sidecar uses after a garbage collection. The heap is in bytes.
type usage struct{ goroutines, files, heap int }

var usageMetrics = regexp.MustCompile(`(?m)^(go_goroutines|process_open_fds|go_memstats_heap_inuse_bytes) (\S+)$`)

// usage needs the port of the sidecar's profiles.
func (s *sidecar) usage(profiles string) usage {
	s.T.Helper()
	_, err := rig.Request(s.Client, http.MethodGet, "http://127.0.0.1:"+profiles+"/debug/pprof/heap?gc=1", "")
	require.NoError(s.T, err)
	values := make(map[string]int)
	for _, m := range usageMetrics.FindAllStringSubmatch(s.metrics(), -1) {
		value, err := strconv.ParseFloat(m[2], 64)
		require.NoError(s.T, err)
		values[m[1]] = int(value)
	}
	require.Len(s.T, values, 3)
	return usage{values["go_goroutines"], values["process_open_fds"], values["go_memstats_heap_inuse_bytes"]}
}

// Programs are killed while an app is called. Only the calls fail that were running in the killed program, and
// the other sidecars use no more afterwards than before. The test measures time and memory, so the
// sidecars have no race detector.
func TestCallsWhileProgramsAreKilled(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	var checks []func()
	for name, c := range map[string]struct {
		victim  string
		replica bool // the app has another one
	}{
		"the app of a replica":      {"app", true},
		"the sidecar of a replica":  {"callee", true},
		"the only app":              {"app", false},
		"the only sidecar":          {"callee", false},
		"the sidecar of the caller": {"caller", false},
	} {
		t.Log("killing", name)
		checks = append(checks, killWhileCalling(t, c.victim, c.replica))
	}
	// Surplus connections stay for up to ten seconds. All cases share this wait.
	for _, checkUsage := range checks {
		checkUsage()
	}
}

// retriesEvery returns a resource with the pause between two attempts to reach another sidecar.
func retriesEvery(pause string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: retries}\n" +
		"spec: {policies: {retries: {DaprBuiltInServiceRetries: {policy: constant, duration: " + pause + ", maxRetries: 60}}}}\n"
}

func killWhileCalling(t *testing.T, victim string, replica bool) (checkUsage func()) {
	t.Helper()
	home, port, api := t.TempDir(), servers.FreePort(t), servers.FreePort(t)
	profiles := make(map[*sidecar]string) // the ports
	runApp := func(port string) *rig.Process {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), respondOn+"="+port)
		app := rig.Run(t, cmd)
		eventually.True(t, func() bool {
			_, err := rig.Request(http.DefaultClient, http.MethodGet, "http://127.0.0.1:"+port, "")
			return err == nil
		}, "the app starts")
		return app
	}
	runSidecar := func(id string, args ...string) *sidecar {
		// A busy machine may need more than the three seconds of the built-in retries to start a program.
		g := rig.Given{Program: rig.PlainDaprd, Home: home, Resources: retriesEvery("1s")}
		profile := servers.FreePort(t)
		g.Args = append(args, "--enable-profiling", "--profile-port", profile)
		s := start(t, id, g)
		s.WaitFor("/v1.0/healthz")
		profiles[s] = profile
		return s
	}
	programs := map[string]func() *rig.Process{
		"app":    func() *rig.Process { return runApp(port) },
		"callee": func() *rig.Process { return runSidecar("callee", "--app-port", port).Process },
		"caller": func() *rig.Process { return runSidecar("caller", "--dapr-http-port", api).Process },
	}
	running := make(map[string]*rig.Process)
	for _, name := range []string{"app", "callee", "caller"} { // a sidecar waits for its app
		running[name] = programs[name]()
	}
	if replica {
		other := servers.FreePort(t)
		runApp(other)
		runSidecar("callee", "--app-port", other)
	}

	// The witness would wait an hour before a second attempt. So if its call succeeds, calls work again
	// without any pause, however slow the machine is.
	witness := start(t, "witness", rig.Given{Program: rig.PlainDaprd, Home: home, Resources: retriesEvery("1h")})
	const route = "/v1.0/invoke/callee/method/x"
	atFirstAttempt := func() {
		a, err := rig.Request(&http.Client{Timeout: rig.Deadline}, http.MethodGet, witness.URL+route, "")
		require.NoError(t, err, "the first attempt has failed")
		require.Equal(t, http.StatusOK, a.Status, a.Body)
	}
	atFirstAttempt()
	atFirstAttempt() // reaches the other replica

	const part = 250 * time.Millisecond
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}
	url := "http://127.0.0.1:" + api + route
	stop := callSteadily(client, url)
	time.Sleep(part)
	for _, c := range stop() {
		require.False(t, c.failed(), "%+v", c)
	}
	client.CloseIdleConnections()
	before := make(map[*sidecar]usage)
	for s, port := range profiles {
		if s.Process != running[victim] {
			before[s] = s.usage(port)
		}
	}

	stop = callSteadily(client, url)
	time.Sleep(part)
	killing := time.Now()
	running[victim].Kill()
	killed := time.Now()
	if !replica && victim != "caller" {
		go func() { _, _ = witness.Try(http.MethodGet, route, "") }() // it sees the failure, and waits until it is killed
	}
	switch {
	case replica:
		atFirstAttempt()
		atFirstAttempt() // one of the two begins with the killed replica
		time.Sleep(part)
	case victim == "callee":
		time.Sleep(1200 * time.Millisecond) // longer than a sidecar searches for an app that it does not know
	}
	programs[victim]()
	works := time.Now() // when calls can succeed again
	atFirstAttempt()
	witness.Kill()
	if replica {
		works = killed
	}
	time.Sleep(part)
	calls := stop()

	last := killed // after this, no call that fails may begin
	if victim == "caller" {
		last = works
	}
	var failed int
	var recovered time.Time
	for _, c := range calls {
		switch {
		case c.failed():
			failed++
			require.True(t, c.began.Before(last) && c.ended.After(killing), "%+v", c)
		case c.ended.After(works) && (recovered.IsZero() || c.ended.Before(recovered)):
			recovered = c.ended
		}
	}
	require.NotZero(t, recovered, "no call has succeeded since")
	t.Logf("%d of %d calls failed; calls worked again after %s", failed, len(calls), recovered.Sub(works))

	client.CloseIdleConnections()
	return func() {
		for s, was := range before {
			var is usage
			eventually.True(t, func() bool {
				is = s.usage(profiles[s])
				return is.goroutines <= was.goroutines+10 && is.files <= was.files+5 && is.heap <= was.heap+4<<20
			}, "the %s uses no more than before the kill of the %s", s.AppID, victim)
			t.Logf("%s: %+v, before: %+v", s.AppID, is, was)
		}
	}
}
