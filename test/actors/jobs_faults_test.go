package actors

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/localservice"
	"github.com/hyperdapr/dapr/test/servers"
)

// jobsHosted returns what the local service has started for the sidecars.
func (m *machine) jobsHosted() []string {
	m.t.Helper()
	s, err := localservice.Read(m.folder)
	require.NoError(m.t, err)
	var status localservice.Status
	require.NoError(m.t, s.Call(m.t.Context(), http.MethodGet, "/status", &status))
	return status.Hosted
}

// heldJobs makes an app answer only after release.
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

func TestOnlyAnAppWithJobsConnects(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	app, calls := jobApp(nil)
	s := m.start("shop", given{appPort: serveApp(t, app)})
	s.waitFor("/v1.0/healthz")
	require.Empty(t, m.jobsHosted())

	description, err := localservice.Read(m.folder)
	require.NoError(t, err)
	description.Secret = "wrong"
	_, err = description.Connect(t.Context(), localservice.Scheduler)
	require.EqualError(t, err, "the secret is missing or wrong")
	require.Empty(t, m.jobsHosted())

	m.start("shop", given{}).scheduleJob("of-a-replica", `{"dueTime":"0s"}`)
	require.Equal(t, "of-a-replica", next(t, calls).name)
	require.Equal(t, []string{localservice.Scheduler}, m.jobsHosted())
}

func TestJobsSurviveKills(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	reply, release := heldJobs()
	app, calls := jobApp(reply)
	g := given{appPort: serveApp(t, app)}
	s := m.start("shop", g)
	s.scheduleJob("once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	next(t, calls)

	s.kill()
	s = m.start("shop", g)
	next(t, calls)
	m.service.kill()
	m.startService()
	next(t, calls)
	for range 2 { // as a reboot does
		s.kill()
		m.service.kill()
		m.startService()
		s = m.start("shop", g)
		next(t, calls)
	}
	release()
	s.waitNoJobs()

	s.stop()
	m.service.stop()
	m.startService()
	require.Empty(t, m.start("other", given{}).jobNames(""))
	require.False(t, localservice.HasJobs(m.folder, "default", "shop"))
}

func TestJobCallsWaitForARestartOfTheService(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	s := m.start("shop", given{})
	s.scheduleJob("before", `{"dueTime":"1h"}`)
	m.service.kill()
	s.waitLog("jobs and reminders wait")
	answers := make(chan answer, 1)
	go func() {
		a, _ := s.try(http.MethodPost, "/v1.0/jobs/meanwhile", `{"dueTime":"1h"}`)
		answers <- a
	}()
	m.startService()
	require.Equal(t, http.StatusNoContent, next(t, answers).status)
	require.Equal(t, []string{"before", "meanwhile"}, s.jobNames(""))
}

func TestASlowJobFinishesBeforeTheSidecarEnds(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	hold, release := heldJobs()
	app, calls := jobApp(func(r *http.Request) int {
		if r.PathValue("name") == "slow" {
			return hold(r)
		}
		return http.StatusOK
	})
	s := m.start("shop", given{appPort: serveApp(t, app), args: []string{"--dapr-graceful-shutdown-seconds", "30"}})
	for _, name := range []string{"slow", "quick"} {
		s.scheduleJob(name, `{"dueTime":"0s"}`)
		require.Equal(t, name, next(t, calls).name)
	}
	s.signal(syscall.SIGTERM)
	s.waitLog("Dapr is shutting down")
	release()
	require.Zero(t, s.wait())
	m.start("shop", given{}).waitNoJobs()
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
	s := newMachine(t).start("shop", given{appPort: port, args: []string{"--scheduler-job-streams", "1", "--log-level", "debug"}})
	s.scheduleJob("slow", `{"dueTime":"0s"}`)
	require.Equal(t, "slow", next(t, calls).name)
	require.NoError(t, first.Close())
	s.scheduleJob("once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	s.waitLog("goes back to the scheduler")
	listen()
	require.Equal(t, "once", next(t, calls).name)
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
	s := newMachine(t).start("shop", given{appPort: serveApp(t, app), args: []string{
		"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-probe-timeout", "990", "--app-health-threshold", "1",
	}})
	s.scheduleJob("slow", `{"dueTime":"0s"}`)
	require.Equal(t, "slow", next(t, calls).name)
	sick.Store(true)
	s.waitLog("app is not healthy")
	s.scheduleJob("once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	sick.Store(false)
	require.Equal(t, "once", next(t, calls).name)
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
	s := newMachine(t).start("shop", given{appPort: port})
	s.waitFor("/v1.0/healthz")
	require.NoError(t, first.Close())
	s.scheduleJob("once", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	s.waitLog("waiting on port")
	listen()
	require.Equal(t, "once", next(t, calls).name)
}

func TestMissedJobsCollapseOnRequest(t *testing.T) {
	t.Parallel()
	app, calls := jobApp(nil)
	s := newMachine(t).start("shop", given{appPort: serveApp(t, app)})
	fields := fmt.Sprintf(`"schedule":"@every 1h","dueTime":%q`, time.Now().Add(-150*time.Minute).Format(time.RFC3339))
	s.scheduleJob("collapsed", `{"collapseMissed":true,"repeats":3,`+fields+`}`)
	require.Equal(t, "collapsed", next(t, calls).name)
	s.scheduleJob("all", `{"repeats":3,`+fields+`}`)
	for range 3 {
		require.Equal(t, "all", next(t, calls).name)
	}
}

func TestADamagedFileOfJobsIsNamed(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	file := localservice.JobsData(m.folder)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("no database"), 0o600))
	description, err := localservice.Read(m.folder)
	require.NoError(t, err)
	_, err = description.Connect(t.Context(), localservice.Scheduler)
	require.ErrorContains(t, err, file)
	require.NoError(t, os.Remove(file))
	m.start("shop", given{}).scheduleJob("a", `{"dueTime":"1h"}`)
}
