package schedulerclient_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// restoredData is the scheduler's side of a recovery.
type restoredData struct {
	notes sync.Map
	// heard is the time of the last sign that the app recovers, and silence the longest time without one.
	mu        sync.Mutex
	heard     time.Time
	silence   time.Duration
	recovered bool
}

func (d *restoredData) Note(_ context.Context, key string) (string, error) {
	value, _ := d.notes.Load(key)
	text, _ := value.(string)
	return text, nil
}

func (d *restoredData) SetNote(_ context.Context, key, value string) error {
	d.notes.Store(key, value)
	return nil
}

func (d *restoredData) Recovering(string, string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.recovered {
		d.silence, d.heard = max(d.silence, time.Since(d.heard)), time.Now()
	}
}

func (d *restoredData) Recovered(context.Context, string, string, time.Time) {
	d.Recovering("", "")
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recovered = true
}

// silentScheduler keeps streams open.
type silentScheduler struct {
	schedulerv1.UnimplementedSchedulerServer
}

func (silentScheduler) WatchJobs(call schedulerv1.Scheduler_WatchJobsServer) (err error) {
	for err == nil {
		_, err = call.Recv()
	}
	return nil
}

func TestAConnectedSidecarNoticesARestoreAndSaysThatItRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data := &restoredData{heard: time.Now()}
		server, listener := grpc.NewServer(), bufconn.Listen(1<<16)
		schedulerv1.RegisterSchedulerServer(server, silentScheduler{})
		schedulerapi.RegisterNotes(server, data, nil, data)
		go server.Serve(listener)
		defer server.Stop()
		c := schedulerclient.New(schedulerclient.Options{
			Namespace: "ns", AppID: "app", Sidecar: "one", Addresses: []string{"passthrough:///scheduler"},
			Dial: func(address string) (*grpc.ClientConn, error) {
				dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
				return grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
			},
		})
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() { c.Run(ctx) })

		// The first 20 attempts fail, and the next one takes an hour.
		const workflows = "dapr.internal.ns.app.workflow"
		var attempts atomic.Int32
		c.HandleReminders([]string{workflows}, nil)
		running.Go(func() {
			c.AfterLoss(ctx, workflows, func(time.Time) func(context.Context) error {
				return func(ctx context.Context) error {
					if attempts.Add(1) <= 20 {
						return errors.New("the state store is down")
					}
					backoff.Sleep(ctx, time.Hour)
					return nil
				}
			})
		})
		time.Sleep(time.Hour)
		require.Zero(t, attempts.Load())
		require.NoError(t, data.SetNote(ctx, schedulerapi.RestoredNote, schedulerapi.NoteNow()))
		time.Sleep(3 * time.Hour)
		require.EqualValues(t, 21, attempts.Load())
		data.mu.Lock()
		defer data.mu.Unlock()
		require.True(t, data.recovered)
		require.LessOrEqual(t, data.silence, time.Minute)
	})
}
