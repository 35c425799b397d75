package main

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/programs"
)

var syncDelay = flag.Duration("sync-delay", 0, "how much longer each sync takes in BenchmarkSyncs, which then runs all turns under strace")

// BenchmarkSyncs compares the store of "dapr init", which syncs each commit, with the previous release on a store that
// does not. It counts the syncs in a run of their own, because strace slows each down.
func BenchmarkSyncs(b *testing.B) {
	directories := [2]string{*currentPrograms, *previousPrograms}
	var traces [2]*programs.SyncTrace
	var launchers [2]string
	for i, dir := range directories {
		traces[i] = programs.TraceSyncs(b, *syncDelay, filepath.Join(dir, "daprd"), filepath.Join(dir, "daprd-all"), filepath.Join(dir, "controlplane"))
		launchers[i] = traces[i].Dir
	}
	if *syncDelay > 0 {
		directories = launchers
	}
	withWriters(b, directories, func(ctx context.Context, run *bench, timed [][2]subject) {
		withWriters(b, launchers, func(_ context.Context, _ *bench, traced [][2]subject) {
			for row, pair := range timed {
				for _, callers := range []int{1, 32} {
					b.Run(fmt.Sprint(pair[0].title, "/", callers), func(b *testing.B) {
						cpu, rates, err := run.inTurns(ctx, pair, callers)
						require.NoError(b, err)
						b.ReportMetric(0, "ns/op")
						for i, build := range []string{"", "-previous"} {
							b.ReportMetric(rates[i], "ops/s"+build)
							b.ReportMetric(cpu[i], "µs-CPU"+build)
							b.ReportMetric(countSyncs(ctx, b, traced[row][i], callers, traces[i]), "syncs/op"+build)
						}
					})
				}
			}
		})
	})
}

// withWriters calls f with the saves and the workflow steps of the current and the previous programs.
func withWriters(b *testing.B, directories [2]string, f func(context.Context, *bench, [][2]subject)) {
	b.Helper()
	withBuild(b, directories[0], func(_ context.Context, current *bench) {
		withBuild(b, directories[1], func(ctx context.Context, previous *bench) {
			var saves, steps [2]subject
			options := [2]string{"", unsynced}
			for i, run := range [2]*bench{current, previous} {
				metadata := defaultStore(filepath.Join(run.home, "state.db") + options[i])
				metadata["actorStateStore"] = "true"
				store, err := run.component("statestore", "state.sqlite", metadata)
				require.NoError(b, err)
				h := &workflowHost{appID: "bench-syncs"}
				require.NoError(b, run.startHost(ctx, h, "--resources-path", store))
				measured := h.services.and(h.sidecar)
				saves[i] = subject{title: "saves", connect: saveToMany(h.sidecar.addr, statePath), measured: measured}
				steps[i] = subject{title: "steps", connect: h.chain(shortChain), steps: shortChain, measured: measured}
			}
			f(ctx, current, [][2]subject{saves, steps})
		})
	})
}

// countSyncs returns the syncs of all files per operation, in one turn.
func countSyncs(ctx context.Context, b *testing.B, s subject, callers int, trace *programs.SyncTrace) float64 {
	b.Helper()
	before := trace.Count("")
	done, err := send(ctx, s.connect, callers, *distantTurn)
	require.NoError(b, err)
	return float64(trace.Count("")-before) / float64(len(done.latencies)*max(s.steps, 1))
}
