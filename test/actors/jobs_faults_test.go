package actors

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// jobsHosted returns what the local service has started for the sidecars.
func jobsHosted(m *rig.Machine) []string {
	m.T.Helper()
	s, err := localservice.Read(m.Folder)
	require.NoError(m.T, err)
	var status localservice.Status
	require.NoError(m.T, s.Call(m.T.Context(), http.MethodGet, "/status", &status))
	return status.Hosted
}

// heldJobs makes an app respond only after release.
func heldJobs() (reply func(*http.Request) int, release func()) {
	released := make(chan struct{})
	return func(r *http.Request) int {
		select {
		case <-released:
		case <-r.Context().Done():
		}
		return http.StatusOK
	}, sync.OnceFunc(func() { close(released) })
}

// awaitClosed waits until a closed port refuses connections. A child process that is starting keeps it open for a moment.
func awaitClosed(t *testing.T, port int) {
	t.Helper()
	eventually.True(t, func() bool { return !freeport.Answers(fmt.Sprintf("127.0.0.1:%d", port)) }, "port %d is closed", port)
}

func TestOnlyAnAppWithJobsConnects(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	app, calls := jobApp(nil)
	s := m.Start("shop", rig.Given{AppPort: rig.ServeApp(t, app)})
	s.WaitFor("/v1.0/healthz")
	require.Empty(t, jobsHosted(m))

	description, err := localservice.Read(m.Folder)
	require.NoError(t, err)
	description.Secret = "wrong"
	_, err = description.Connect(t.Context(), localservice.Scheduler)
	require.EqualError(t, err, "the secret is missing or wrong")
	require.Empty(t, jobsHosted(m))

	scheduleJob(m.Start("shop", rig.Given{}), "of-a-replica", `{"dueTime":"0s"}`)
	require.Equal(t, "of-a-replica", rig.Next(t, calls).name)
	require.Equal(t, []string{localservice.Scheduler}, jobsHosted(m))
}

func TestJobsSurviveKills(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	reply, release := heldJobs()
	app, calls := jobApp(reply)
	g := rig.Given{AppPort: rig.ServeApp(t, app)}
	s := m.Start("shop", g)
	scheduleJob(s, "once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	rig.Next(t, calls)

	s.Kill()
	s = m.Start("shop", g)
	rig.Next(t, calls)
	m.Service.Kill()
	m.StartService()
	rig.Next(t, calls)
	for range 2 { // as a reboot does
		s.Kill()
		m.Service.Kill()
		m.StartService()
		s = m.Start("shop", g)
		rig.Next(t, calls)
	}
	release()
	waitNoJobs(s)

	s.Stop()
	m.Service.Stop()
	m.StartService()
	require.Empty(t, jobNames(m.Start("other", rig.Given{}), ""))
	require.False(t, localservice.HasJobs(m.Folder, "default", "shop"))
}

func TestJobCallsWaitForARestartOfTheService(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	s := m.Start("shop", rig.Given{})
	scheduleJob(s, "before", `{"dueTime":"1h"}`)
	m.Service.Kill()
	s.WaitLog("jobs and reminders wait")
	responses, asked := make(chan rig.Answer, 1), time.Now()
	go func() {
		a, _ := s.Try(http.MethodPost, "/v1.0/jobs/meanwhile", `{"dueTime":"1h"}`)
		responses <- a
	}()
	m.StartService()
	if a := rig.Next(t, responses); a.Status != http.StatusNoContent {
		require.Greater(t, time.Since(asked), 10*time.Second, "the call gave up before its time: %s", a.Body)
		scheduleJob(s, "meanwhile", `{"dueTime":"1h","overwrite":true}`)
	}
	require.Equal(t, []string{"before", "meanwhile"}, jobNames(s, ""))
}

func TestALastingOutageOfTheSchedulerIsASymptom(t *testing.T) {
	tier.Second(t, "waits until the outage has lasted")
	t.Parallel()
	m := rig.NewMachine(t)
	s := m.Start("shop", rig.Given{})
	shown := func() bool {
		return strings.Contains(s.Call("GET", "/v1.0-alpha1/symptoms", "").Body, `"kind":"no-scheduler"`)
	}
	scheduleJob(s, "nightly", `{"dueTime":"1h"}`)
	require.False(t, shown())
	m.Service.Kill()
	eventually.Within(t, time.Minute, shown, "the outage is a symptom")
	m.StartService()
	s.Await("the symptom ends", func() bool { return !shown() })
}

func TestASlowJobFinishesBeforeTheSidecarEnds(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	hold, release := heldJobs()
	app, calls := jobApp(func(r *http.Request) int {
		if r.PathValue("name") == "slow" {
			return hold(r)
		}
		return http.StatusOK
	})
	s := m.Start("shop", rig.Given{AppPort: rig.ServeApp(t, app)})
	for _, name := range []string{"slow", "quick"} {
		scheduleJob(s, name, `{"dueTime":"0s"}`)
		require.Equal(t, name, rig.Next(t, calls).name)
	}
	s.Signal(syscall.SIGTERM)
	s.WaitLog("Dapr is shutting down")
	release()
	require.Zero(t, s.Wait())
	waitNoJobs(m.Start("shop", rig.Given{}))
}

func TestASlowJobHoldsUpNoneThatWasGivenBack(t *testing.T) {
	t.Parallel()
	hold, release := heldJobs()
	defer release()
	app, calls := jobApp(func(r *http.Request) int {
		if r.PathValue("name") == "slow" {
			return hold(r)
		}
		return http.StatusOK
	})
	server := &http.Server{Handler: app}
	server.SetKeepAlivesEnabled(false)
	t.Cleanup(func() { server.Close() })
	port := servers.FreePortNumber(t)
	listen := func() net.Listener {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		require.NoError(t, err)
		go server.Serve(l)
		return l
	}
	first := listen()
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: port, Args: []string{"--scheduler-job-streams", "1", "--log-level", "debug"}})
	scheduleJob(s, "slow", `{"dueTime":"0s"}`)
	require.Equal(t, "slow", rig.Next(t, calls).name)
	require.NoError(t, first.Close())
	awaitClosed(t, port)
	scheduleJob(s, "once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	s.WaitLog("goes back to the scheduler")
	listen()
	require.Equal(t, "once", rig.Next(t, calls).name)
}

func TestJobsResumeAfterFailedHealthChecksWhileOneRuns(t *testing.T) {
	t.Parallel()
	hold, release := heldJobs()
	defer release()
	jobs, calls := jobApp(hold)
	var sick atomic.Bool
	app := http.NewServeMux()
	app.Handle("/job/", jobs)
	app.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
		if sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: rig.ServeApp(t, app), Args: []string{
		"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-probe-timeout", "990", "--app-health-threshold", "1",
	}})
	scheduleJob(s, "slow", `{"dueTime":"0s"}`)
	require.Equal(t, "slow", rig.Next(t, calls).name)
	sick.Store(true)
	s.WaitLog("app is not healthy")
	scheduleJob(s, "once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	sick.Store(false)
	require.Equal(t, "once", rig.Next(t, calls).name)
}

func TestAJobWaitsForAnAppThatIsDown(t *testing.T) {
	t.Parallel()
	app, calls := jobApp(nil)
	port := servers.FreePortNumber(t)
	listen := func() *http.Server {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		require.NoError(t, err)
		server := &http.Server{Handler: app}
		server.SetKeepAlivesEnabled(false)
		go server.Serve(l)
		t.Cleanup(func() { server.Close() })
		return server
	}
	first := listen()
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: port})
	s.WaitFor("/v1.0/healthz")
	require.NoError(t, first.Close())
	awaitClosed(t, port)
	scheduleJob(s, "once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	s.WaitLog("waiting on port")
	listen()
	require.Equal(t, "once", rig.Next(t, calls).name)
}

func TestMissedJobsCollapseOnRequest(t *testing.T) {
	t.Parallel()
	app, calls := jobApp(nil)
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: rig.ServeApp(t, app)})
	fields := fmt.Sprintf(`"schedule":"@every 1h","dueTime":%q`, time.Now().Add(-150*time.Minute).Format(time.RFC3339))
	scheduleJob(s, "collapsed", `{"collapseMissed":true,"repeats":3,`+fields+`}`)
	require.Equal(t, "collapsed", rig.Next(t, calls).name)
	scheduleJob(s, "all", `{"repeats":3,`+fields+`}`)
	for range 3 {
		require.Equal(t, "all", rig.Next(t, calls).name)
	}
}

func TestADamagedFileOfJobsIsNamed(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	file := localservice.JobsData(m.Folder)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("no database"), 0o600))
	description, err := localservice.Read(m.Folder)
	require.NoError(t, err)
	_, err = description.Connect(t.Context(), localservice.Scheduler)
	require.ErrorContains(t, err, file)
	require.NoError(t, os.Remove(file))
	scheduleJob(m.Start("shop", rig.Given{}), "a", `{"dueTime":"1h"}`)
}
