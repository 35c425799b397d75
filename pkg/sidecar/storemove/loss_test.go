package storemove_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/sidecar/storemove"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// lastDriver is the driver of the newest site.
var lastDriver contrib.Store

// wrapDriver, unless it is nil, changes the driver of the next site.
var wrapDriver func(contrib.Store) contrib.Store

func init() {
	state.Drivers.Register("state.durable", func(l *slog.Logger) contrib.Store {
		lastDriver = inmemory.New(telemetry.ForDriver(l))
		if wrapDriver != nil {
			return wrapDriver(lastDriver)
		}
		return lastDriver
	})
}

// site is an actor store that outlives its schedulers and sidecars. It also plays the scheduler.
type site struct {
	schedulerv1.UnimplementedSchedulerServer

	t         *testing.T
	states    *state.Block
	listener  atomic.Pointer[bufconn.Listener]
	origin    atomic.Pointer[stateapi.Origin]
	uninstall func()
}

func atSite(t *testing.T, test func(*testing.T, *site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, uninstall: func() {}, states: state.New(state.Options{AppID: "shop", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})}
		spec := component.Spec{Name: "s", Type: "state.durable", Version: "v1", Metadata: map[string]string{"actorStateStore": "true"}}
		require.NoError(t, s.states.Components().Open(t.Context(), spec))
		t.Cleanup(func() {
			time.Sleep(time.Minute)
			synctest.Wait() // The library's Close deadlocks with a cleanup that is due at the same instant.
			require.NoError(t, s.states.Components().Close(context.WithoutCancel(t.Context()), "s"))
		})
		s.install(stateapi.Origin{Since: time.Now()})
		test(t, s)
	})
}

// install replaces the scheduler.
func (s *site) install(origin stateapi.Origin) {
	s.uninstall()
	ctx, cancel := context.WithCancel(s.t.Context())
	s.uninstall = cancel
	s.origin.Store(&origin)
	server := grpc.NewServer()
	schedulerv1.RegisterSchedulerServer(server, s)
	bind := func(context.Context, stateapi.BindCall) (stateapi.Binding, error) {
		return stateapi.Binding{}, nil
	}
	schedulerapi.Register(server, schedulerapi.Unary(schedulerapi.EntriesBind, bind), schedulerapi.Unary(schedulerapi.EntriesOrigin, s.serveOrigin))
	s.listener.Store(bufconn.Listen(1 << 16))
	go server.Serve(s.listener.Load())
	context.AfterFunc(ctx, server.Stop)
	time.Sleep(time.Minute)
}

func (s *site) client() *schedulerclient.Client {
	c := schedulerclient.New(schedulerclient.Options{
		Namespace: "default", AppID: "shop", Addresses: []string{"scheduler"},
		Dial: func(string) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:///scheduler", grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.listener.Load().DialContext(ctx) }))
		},
	})
	go c.Run(s.t.Context())
	return c
}

// start runs a replica. Its result returns the text of the symptom half a minute later, or "".
func (s *site) start(c *schedulerclient.Client, accept string) (loss func() string) {
	app := storemove.App{Namespace: "default", ID: "shop", States: s.states, Scheduler: c, AcceptScheduler: accept}
	guard := storemove.NewGuard(app, storemove.GuardOptions{Log: telemetry.Discard()})
	go guard.Work(s.t.Context())
	time.Sleep(time.Second)
	return func() string {
		time.Sleep(30 * time.Second)
		if found := guard.Losses(s.t.Context()); len(found) > 0 {
			return found[0].Error
		}
		return ""
	}
}

// schedule stores a reminder, or a job if actorType is empty.
func (s *site) schedule(c *schedulerclient.Client, actorType string) {
	req := &schedulerv1.ScheduleJobRequest{Name: "bill", Metadata: c.JobMetadata(), Job: &schedulerv1.Job{DueTime: new("720h")}}
	if actorType != "" {
		req.Metadata = c.ReminderMetadata(actorType, "ann")
	}
	require.NoError(s.t, c.Schedule(s.t.Context(), req))
}

func (*site) ScheduleJob(context.Context, *schedulerv1.ScheduleJobRequest) (*schedulerv1.ScheduleJobResponse, error) {
	return new(schedulerv1.ScheduleJobResponse), nil
}

func (s *site) serveOrigin(_ context.Context, call stateapi.OriginCall) (stateapi.Origin, error) {
	if !call.Used && s.origin.Load().Imported.IsZero() {
		return stateapi.Origin{}, nil
	}
	return *s.origin.Load(), nil
}

func TestOnlyWhatNoHistoryRestoresCountsAsLost(t *testing.T) {
	for actorType, lost := range map[string]bool{"": true, "Account": true, "dapr.internal.default.shop.delayed": true, "dapr.internal.default.shop.workflow": false} {
		atSite(t, func(t *testing.T, s *site) {
			c := s.client()
			loss := s.start(c, "")
			s.schedule(c, actorType)
			require.Empty(t, loss())
			s.install(stateapi.Origin{Since: time.Now()})
			require.Equal(t, lost, loss() != "", actorType)
		})
	}
}

func TestALossIsASymptomUntilItIsResolvedOrAccepted(t *testing.T) {
	for _, accepted := range []bool{false, true} {
		atSite(t, func(t *testing.T, s *site) {
			c := s.client()
			s.schedule(c, "Account")
			loss := s.start(c, "")
			s.install(*s.origin.Load())
			require.Empty(t, loss(), "the data has only moved")
			s.install(stateapi.Origin{Since: time.Now(), Imported: time.Now().Add(-time.Second)})
			require.Empty(t, loss(), "the data was imported before the app connected")

			s.install(stateapi.Origin{Since: time.Now()})
			text := loss()
			require.Less(t, len(text), 490)
			_, id, found := strings.Cut(text, storemove.AcceptSchedulerVariable+"=")
			require.True(t, found)
			require.Equal(t, text, s.start(s.client(), "another")(), "a new replica reports it too")

			if accepted {
				s.start(s.client(), id)
			} else {
				s.origin.Store(&stateapi.Origin{Since: s.origin.Load().Since, Imported: time.Now()})
			}
			require.Empty(t, loss())
			s.install(stateapi.Origin{Since: time.Now(), Imported: s.origin.Load().Imported})
			require.NotEmpty(t, s.start(s.client(), id)(), "that does not excuse the next loss")
		})
	}
}

func TestAReturnResolvesALossUnlessTheOtherSchedulerWasUsed(t *testing.T) {
	for _, used := range []bool{false, true} {
		atSite(t, func(t *testing.T, s *site) {
			first := *s.origin.Load()
			require.NoError(t, s.states.SetSchedulerNote(t.Context(), "at:"+first.Since.Format(time.RFC3339Nano)+" at:0001-01-01T00:00:00Z"))
			s.install(stateapi.Origin{Since: time.Now()})
			c := s.client()
			loss := s.start(c, "")
			if used {
				s.schedule(c, "Account")
			}
			require.NotEmpty(t, loss())
			s.install(first)
			if used {
				require.Contains(t, loss(), "has used another scheduler meanwhile")
				s.origin.Store(&stateapi.Origin{Since: first.Since, Imported: time.Now()})
			}
			require.Empty(t, loss())
		})
	}
}

// transfer sends a request to a new transfer sidecar, and returns the response's body.
func (s *site) transfer(path, body string) string {
	routes := storemove.NewTransfer(storemove.App{Namespace: "default", ID: "shop", States: s.states, Scheduler: s.client()}, nil).Routes()
	response := httptest.NewRecorder()
	httpapi.New(httpapi.Options{Routes: routes}).ServeHTTP(response, httptest.NewRequestWithContext(s.t.Context(), http.MethodPost, path, strings.NewReader(body)))
	require.Less(s.t, response.Code, 300, response.Body)
	return response.Body.String()
}

func TestOnlyTheAppConfirmsTheSchedulerOfAnImport(t *testing.T) {
	for _, wrong := range []bool{false, true} {
		atSite(t, func(t *testing.T, s *site) {
			match := func() string { return s.transfer(stateapi.MatchSchedulerPath, "{}") }
			require.NotContains(t, match(), "relation")
			first := *s.origin.Load()
			require.NoError(t, s.states.SetSchedulerNote(t.Context(), "at:"+first.Since.Format(time.RFC3339Nano)))
			require.Contains(t, match(), "same")
			s.install(stateapi.Origin{Since: time.Now()})
			require.Contains(t, match(), "other")

			s.origin.Store(&stateapi.Origin{Since: s.origin.Load().Since, Imported: time.Now()})
			s.transfer(stateapi.FinishImportPath, "{}")
			require.Contains(t, match(), "restored")
			want := "same"
			if wrong {
				s.install(first)
				want = "split"
			}
			require.Equal(t, wrong, s.start(s.client(), "")() != "")
			require.Contains(t, match(), want)
		})
	}
}

func TestANewStoreRemembersTheSchedulerOfTheFile(t *testing.T) {
	for _, wrong := range []bool{false, true} {
		atSite(t, func(t *testing.T, s *site) {
			first := *s.origin.Load()
			exported := `{"since":"` + first.Since.Format(time.RFC3339Nano) + `"}`
			s.install(stateapi.Origin{Since: time.Now(), Imported: time.Now()})
			for range 2 {
				require.Contains(t, s.transfer(stateapi.MatchSchedulerPath, exported), "restored")
				s.transfer(stateapi.FinishImportPath, exported)
			}
			if wrong {
				s.install(first)
			}
			require.Equal(t, wrong, s.start(s.client(), "")() != "")
		})
	}
}

func TestADatabaseThatMayBeABackupIsASymptom(t *testing.T) {
	atSite(t, func(t *testing.T, s *site) {
		app := storemove.App{Namespace: "default", ID: "shop", States: s.states, Scheduler: s.client()}
		guard := storemove.NewGuard(app, storemove.GuardOptions{Log: telemetry.Discard()})
		s.schedule(app.Scheduler, "")
		require.Empty(t, guard.LostWrites(t.Context()))
		s.origin.Store(&stateapi.Origin{Imported: time.Now().Add(-time.Hour), LastUsed: time.Now()})
		found := guard.LostWrites(t.Context())
		require.Len(t, found, 1)
		require.Regexp(t, `may be a backup of 2000-.*WHERE key = 'last-used-v1'$`, found[0].Error)
		require.Less(t, len(found[0].Error), 490)
	})
}
