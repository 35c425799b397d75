package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

var distantCallers = flag.Int("callers", 64, "the number of callers in the Distant benchmarks")

// BenchmarkDistantSaves compares saves to a distant PostgreSQL with pgbench, which sends 16 in each round trip.
func BenchmarkDistantSaves(b *testing.B) {
	forEachBuild(b, postgresStore, func(ctx context.Context, b *testing.B, run *bench) {
		b.Helper()
		store := newCabledStore(ctx, b, run, postgresStore)
		sidecar := store.sidecar(ctx, b, run)
		store.cable.SetDelay(serverDelay)
		var saved atomic.Int64
		save := connectEach(sidecar.addr, http.StatusNoContent, func(buffer []byte) []byte {
			return appendPost(buffer, sidecar.addr, statePath, saveBody(instanceID(saved.Add(1))))
		})
		_, err := send(ctx, save, *distantCallers, warmUp)
		require.NoError(b, err)
		var ours, plain []float64
		for range max(run.duration/run.turn, 1) {
			l, err := send(ctx, save, *distantCallers, run.turn)
			require.NoError(b, err)
			ours = append(ours, l.perSecond())
			plain = append(plain, store.pgbench(ctx, b, 16, run.turn))
		}
		require.EqualValues(b, saved.Load(), store.count(ctx, b, "shop||order-*"))
		reportRates(b, "saves", "pgbench", [2]float64{median(ours), median(plain)}, 0.5)
	})
}

// BenchmarkDistantSteps compares workflow steps on a distant PostgreSQL with those of the previous release.
func BenchmarkDistantSteps(b *testing.B) {
	withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
		var hosts [2]*workflowHost
		for i, run := range runs {
			store := newCabledStore(ctx, b, run, postgresStore)
			hosts[i] = store.workflowHost(ctx, b, run, "shop", "{}")
			store.cable.SetDelay(serverDelay)
		}
		rates := workflowRates(ctx, b, runs[0], hosts, func(int) flows.Plan { return flows.Plan{{Chain: shortChain}} })
		reportRates(b, "steps", "previous", [2]float64{rates[0] * shortChain, rates[1] * shortChain}, 4)
	})
}

// BenchmarkDistantMaxRunning compares workflows under a limit that they do not reach with workflows without a limit.
func BenchmarkDistantMaxRunning(b *testing.B) {
	// A workflow without activities shows the limit's cost most. It does not use the field App, which is its tenant here.
	const keys = "keys: [{name: " + flows.Name + `, key: "has(input[0].app) ? input[0].app : 'none'"}]`
	ofCaller := func(caller int) flows.Plan { return flows.Plan{{App: "tenant-" + strconv.Itoa(caller)}} }
	for _, database := range []string{postgresStore, redisStore} {
		for _, limit := range []struct{ name, setting string }{{"total", "maxRunning: 100000"}, {"perKey", "perKey: {maxRunning: 1000}"}} {
			forEachBuild(b, database+"/"+limit.name, func(ctx context.Context, b *testing.B, run *bench) {
				b.Helper()
				store := newCabledStore(ctx, b, run, database)
				limited := store.workflowHost(ctx, b, run, "limited", fmt.Sprintf("{%s, workflowConcurrencyLimits: [{name: %s, %s}]}", keys, flows.Name, limit.setting))
				unlimited := store.workflowHost(ctx, b, run, "unlimited", "{"+keys+"}")
				settings, err := fetch(ctx, "http://"+limited.sidecar.addr+workflowapi.SettingsPath)
				require.NoError(b, err)
				require.Contains(b, settings, `"maxRunning":true`)

				store.cable.SetDelay(serverDelay)
				reportRates(b, "workflows", "unlimited", workflowRates(ctx, b, run, [2]*workflowHost{limited, unlimited}, ofCaller), 0.5)

				page, err := limited.list(ctx, workflowapi.Query{Key: "tenant-0", Limit: 1})
				require.NoError(b, err)
				require.NotEmpty(b, page.Instances, "perKey does not limit instances without a key")
			})
		}
	}
}

// workflowRates returns how many workflows two hosts complete in a second. The hosts take turns.
func workflowRates(ctx context.Context, b *testing.B, run *bench, hosts [2]*workflowHost, plan func(caller int) flows.Plan) [2]float64 {
	b.Helper()
	incomplete := func(h *workflowHost) int { return int(h.started.Load()) - h.completedInstances(ctx, b) }
	var pair [2]subject
	var before [2]int // the first starts may have failed while the sidecar was not ready
	for i, h := range hosts {
		pair[i].connect = func(ctx context.Context, caller int) (func() error, error) {
			return h.follow(plan(caller))(ctx, caller)
		}
		before[i] = incomplete(h)
	}
	_, rates, err := run.inTurns(ctx, pair, *distantCallers)
	require.NoError(b, err)
	for i, h := range hosts {
		require.Equal(b, before[i], incomplete(h), "instances that are not stored as completed")
	}
	return rates
}

// BenchmarkLoneCaller compares one caller on loopback with the previous release: queues and shared round trips must
// not slow it down.
func BenchmarkLoneCaller(b *testing.B) {
	for _, database := range []string{postgresStore, redisStore, sqliteStore} {
		b.Run(database, func(b *testing.B) {
			withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
				var saves, gets, steps [2]subject
				for i, run := range runs {
					run.turn = 100 * time.Millisecond
					h, err := run.workflowHost(ctx, "lone", database)
					require.NoError(b, err)
					measured := h.services.and(h.sidecar)
					saves[i] = subject{title: "saves", connect: saveToMany(h.sidecar.addr, statePath), measured: measured}
					gets[i] = subject{title: "gets", connect: get(h.sidecar.addr, h.sidecar.saveUnrelated(ctx, b)), measured: measured}
					steps[i] = subject{title: "steps", connect: h.chain(shortChain), steps: shortChain, measured: measured}
				}
				for _, pair := range [][2]subject{saves, gets, steps} {
					b.Run(pair[0].title, func(b *testing.B) {
						cpu, rates, err := runs[0].inTurns(ctx, pair, 1)
						require.NoError(b, err)
						b.ReportMetric(0, "ns/op")
						b.ReportMetric(cpu[0], "µs-CPU")
						b.ReportMetric(cpu[1], "µs-CPU-previous")
						reportRates(b, pair[0].title, "previous", rates, 0.95)
					})
				}
			})
		})
	}
}

// BenchmarkCPUTime compares the sidecar's CPU time with that of the baseline, for 16 callers on loopback.
func BenchmarkCPUTime(b *testing.B) {
	withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
		var steps, calls [2]subject
		for i, run := range runs {
			run.turn = 500 * time.Millisecond
			h, err := run.workflowHost(ctx, "steps", postgresStore)
			require.NoError(b, err)
			steps[i] = subject{title: "step", connect: h.chain(shortChain), steps: shortChain, measured: []*process{h.sidecar}}
			store, err := run.component("actors", "state.in-memory", map[string]string{"actorStateStore": "true"})
			require.NoError(b, err)
			host, err := run.actorHost(ctx, h.services, store)
			require.NoError(b, err)
			calls[i] = subject{title: "actor", connect: host.callActor, measured: []*process{host}}
		}
		for _, pair := range [][2]subject{steps, calls} {
			b.Run(pair[0].title, func(b *testing.B) {
				cpu, _, err := runs[0].inTurns(ctx, pair, 16)
				require.NoError(b, err)
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(cpu[0], "µs-CPU")
				b.ReportMetric(cpu[1], "µs-CPU-previous")
				b.ReportMetric(cpu[0]/cpu[1], "times(goal:≤1)")
			})
		}
	})
}

// saveUnrelated saves a key that no other work touches, checks its value, and returns the path for reading it.
func (p *process) saveUnrelated(ctx context.Context, b *testing.B) string {
	b.Helper()
	const path = statePath + "/unrelated"
	_, err := send(ctx, post(p.addr, statePath, saveBody("unrelated"), http.StatusNoContent), 1, 0)
	require.NoError(b, err)
	read, err := fetch(ctx, "http://"+p.addr+path)
	require.NoError(b, err)
	require.JSONEq(b, value, read)
	return path
}

// reportRates reports a rate, that of its baseline, and their ratio, which should be at least the goal.
func reportRates(b *testing.B, unit, baseline string, rates [2]float64, goal float64) {
	b.Helper()
	b.ReportMetric(rates[0], unit+"/s")
	b.ReportMetric(rates[1], unit+"/s-"+baseline)
	b.ReportMetric(rates[0]/rates[1], fmt.Sprintf("times(goal:≥%g)", goal))
}
