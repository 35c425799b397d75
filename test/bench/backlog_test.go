package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

var (
	backlogSize   = flag.Int("backlog", 100_000, "how many reminders or workflows are due at once in BenchmarkBacklog, beside a tenth of it")
	backlogMargin = flag.Float64("backlog-margin", 1.5, "the time until the backlog is due, as a multiple of the estimated time for creating it")
	backlogStall  = flag.Duration("backlog-stall", time.Minute, "BenchmarkBacklog gives up if less than 1 % of the backlog finishes in this time")
)

// storedWork is a sidecar with one kind of stored work.
type storedWork struct {
	sidecar *process
	// create returns a call that adds one item.
	create func(due time.Time) connector
	// finishedKeys matches one key in the store for each item that has finished.
	finishedKeys string
	// pending returns how many items are stored and have not finished. It does not need the sidecar.
	pending func() int
	// check, if it is not nil, checks the results after n items have finished.
	check func(n int)
}

type backlogKind func(context.Context, *testing.B, *bench, *cabledStore) storedWork

// BenchmarkBacklog makes many reminders or workflows due at the same time, with a distant store. The previous release
// gets only a tenth of them, because its memory grows with their number.
func BenchmarkBacklog(b *testing.B) {
	for _, kind := range []struct {
		name  string
		start backlogKind
	}{{"reminders", reminderBacklog}, {"workflows", workflowBacklog}} {
		for _, database := range []string{postgresStore, redisStore} {
			b.Run(kind.name+"/"+database, func(b *testing.B) {
				var tenth drain
				b.Run("tenth", func(b *testing.B) {
					tenth = measureBacklog(b, *currentPrograms, database, kind.start, *backlogSize/10)
					require.Zero(b, tenth.unfinished, "%+v", tenth)
				})
				b.Run("all", func(b *testing.B) {
					all := measureBacklog(b, *currentPrograms, database, kind.start, *backlogSize)
					require.Zero(b, all.unfinished, "%+v", all)
					if tenth.peak > 0 {
						b.ReportMetric(float64(all.peak)/float64(tenth.peak), "times-MiB-of-tenth(goal:≤1.5)")
					}
				})
				b.Run("previous", func(b *testing.B) { measureBacklog(b, *previousPrograms, database, kind.start, *backlogSize/10) })
			})
		}
	}
}

func reminderBacklog(ctx context.Context, b *testing.B, run *bench, store *cabledStore) storedWork {
	b.Helper()
	s, err := run.startServices(ctx, "actors")
	require.NoError(b, err)
	host, err := run.actorHost(ctx, s, store.resources)
	require.NoError(b, err)
	var actors atomic.Int64
	return storedWork{
		sidecar: host,
		create: func(due time.Time) connector {
			reminder := fmt.Sprintf(`{"dueTime":%q,"data":%q}`, due.Format(time.RFC3339), host.addr)
			return connectEach(host.addr, http.StatusNoContent, func(buffer []byte) []byte {
				return appendPost(buffer, host.addr, fmt.Sprintf("/v1.0/actors/Order/%d/reminders/save", actors.Add(1)), reminder)
			})
		},
		finishedKeys: "*||order",
		pending: func() int {
			n, err := countJobs(ctx, filepath.Join(run.home, "actors"))
			require.NoError(b, err)
			return n
		},
	}
}

func workflowBacklog(ctx context.Context, b *testing.B, run *bench, store *cabledStore) storedWork {
	b.Helper()
	h := store.workflowHost(ctx, b, run, "shop", "{}")
	// An overloaded sidecar may fail to list its instances. So one instance shows which key a finished history ends with.
	_, err := send(ctx, h.follow(flows.Plan{{Timer: time.Second}}), 1, 0)
	require.NoError(b, err)
	events := store.count(ctx, b, "*||"+instanceID(h.started.Load())+"||history-*")
	require.Positive(b, events)
	lastEvents := fmt.Sprintf("*||history-%06d", events-1)
	before := h.completedInstances(ctx, b)
	return storedWork{
		sidecar: h.sidecar,
		create: func(due time.Time) connector {
			return func(ctx context.Context, _ int) (func() error, error) {
				return func() error {
					_, err := h.start(ctx, flows.Plan{{Timer: time.Until(due)}})
					return err
				}, nil
			}
		},
		finishedKeys: lastEvents,
		pending:      func() int { return store.count(ctx, b, "*||metadata") - store.count(ctx, b, lastEvents) },
		check:        func(n int) { require.Equal(b, before+n, h.completedInstances(ctx, b), "completed instances") },
	}
}

// drain is what has happened from the time at which a backlog was due.
type drain struct {
	took time.Duration
	peak memory
	// lost counts those of the unfinished items that are no longer stored.
	unfinished, lost int
	slowestRead      time.Duration
	failedReads      int
}

func measureBacklog(b *testing.B, programs, database string, start backlogKind, n int) (d drain) {
	b.Helper()
	require.Positive(b, n, "-backlog must be at least 10")
	withBuild(b, programs, func(ctx context.Context, run *bench) {
		store := newCabledStore(ctx, b, run, database)
		work := start(ctx, b, run, store)
		unrelated := "http://" + work.sidecar.addr + work.sidecar.saveUnrelated(ctx, b)

		// Each item needs the due time when it is created. A sample that is never due shows how long the creation will take.
		sample := max(n/20, 100)
		estimate := work.add(ctx, b, sample, time.Now().Add(24*time.Hour)).Seconds() * float64(n) / float64(sample)
		otherPending, otherFinished := work.pending(), store.count(ctx, b, work.finishedKeys)
		due := time.Now().Add(time.Duration(*backlogMargin*estimate+5) * time.Second).Truncate(time.Second)
		b.ReportMetric(work.add(ctx, b, n, due).Seconds(), "s-setup")
		store.cable.SetDelay(serverDelay)
		require.Positive(b, time.Until(due), "the backlog was due before it was complete: raise -backlog-margin")
		time.Sleep(time.Until(due))

		unfinished := func() int { return n + otherFinished - store.count(ctx, b, work.finishedKeys) }
		d = watchDrain(ctx, work.sidecar, unrelated, n, unfinished)
		store.cable.SetDelay(0)
		if d.unfinished > 0 {
			log := work.sidecar.kill() // nothing may finish between the two counts
			b.Logf("the end of the sidecar's log:\n%s", log)
			d.unfinished = unfinished()
			d.lost = max(0, d.unfinished-(work.pending()-otherPending))
		} else if work.check != nil {
			work.check(n)
		}
	})
	b.ReportMetric(float64(n-d.unfinished), "finished")
	b.ReportMetric(float64(d.unfinished-d.lost), "stuck")
	b.ReportMetric(float64(d.lost), "lost(goal:0)")
	b.ReportMetric(d.took.Seconds(), "s-drain")
	b.ReportMetric(mebi(int64(d.peak)), "MiB(goal:≤192)")
	b.ReportMetric(millis(d.slowestRead), "ms-slowest-read(goal:<1000)")
	b.ReportMetric(float64(d.failedReads), "failed-reads(goal:0)")
	return d
}

// add creates n items, and returns how long that took.
func (w storedWork) add(ctx context.Context, b *testing.B, n int, due time.Time) time.Duration {
	b.Helper()
	began := time.Now()
	callers, ctx := errgroup.WithContext(ctx)
	var created atomic.Int64
	for i := range 64 {
		callers.Go(func() error {
			call, err := w.create(due)(ctx, i)
			for err == nil && created.Add(1) <= int64(n) {
				err = call()
			}
			return err
		})
	}
	require.NoError(b, callers.Wait())
	return time.Since(began)
}

// watchDrain samples the sidecar's memory and reads a URL, until n items have finished or the work stalls.
func watchDrain(ctx context.Context, sidecar *process, unrelated string, n int, unfinished func() int) (d drain) {
	watching, stop := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	defer stop()
	watchers.Go(func() {
		for backoff.Sleep(watching, 20*time.Millisecond) {
			m, _ := memoryOf(sidecar.pid()) // it fails only for a process that has ended, whose work stalls
			d.peak = max(d.peak, m)
		}
	})
	watchers.Go(func() {
		for backoff.Sleep(watching, 100*time.Millisecond) {
			began := time.Now()
			if _, err := fetch(watching, unrelated); err != nil && watching.Err() == nil {
				d.failedReads++
			}
			d.slowestRead = max(d.slowestRead, time.Since(began))
		}
	})
	began := time.Now()
	progressed, left := began, n
	pause := time.Second
	for d.unfinished = n; d.unfinished > 0 && time.Since(progressed) < *backlogStall; {
		time.Sleep(pause)
		asked := time.Now()
		d.unfinished = unfinished()
		if left-d.unfinished > n/100 {
			progressed, left = time.Now(), d.unfinished
		}
		// A count reads all keys, and must leave most of the server's time to the sidecar.
		pause = min(max(time.Second, 20*time.Since(asked)), 15*time.Second)
	}
	d.took = time.Since(began)
	stop()
	watchers.Wait()
	return d
}

// kill ends a child without letting it finish its work, and returns the end of its log.
func (p *process) kill() []byte {
	_ = p.cmd.Process.Kill() // fails only when it has ended already
	<-p.ended
	return p.log.Bytes()[max(0, p.log.Len()-1000):]
}
