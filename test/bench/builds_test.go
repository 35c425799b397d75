package main

import (
	"context"
	"flag"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	currentPrograms  = flag.String("programs", "../../bin", "the directory of the programs that are compared with -previous")
	previousPrograms = flag.String("previous", "../../.cache/baseline", "the directory of the previous release's daprd, daprd-all and controlplane")
	sideDuration     = flag.Duration("duration", 15*time.Second, "how long the Distant and LoneCaller benchmarks measure each side")
	distantTurn      = flag.Duration("turn", 3*time.Second, "how long the Distant benchmarks measure one side before the other")
)

// withBuild calls f with a bench for the programs in a directory, and ends what f has started.
func withBuild(b *testing.B, programs string, f func(context.Context, *bench)) {
	b.Helper()
	o := options{daprd: filepath.Join(programs, "daprd"), duration: *sideDuration, turn: *distantTurn}
	for _, name := range []string{"daprd", "daprd-all", "controlplane"} {
		require.FileExists(b, filepath.Join(programs, name), `run "make build" and ".ci/deps baseline" first`)
	}
	require.Positive(b, o.turn, "-turn")
	b.ReportMetric(0, "ns/op")
	require.NoError(b, within(b.Context(), o, io.Discard, func(ctx context.Context, run *bench) error {
		f(ctx, run)
		return nil
	}))
}

// withBothBuilds is withBuild for the current and the previous programs at once, in that order.
func withBothBuilds(b *testing.B, f func(context.Context, [2]*bench)) {
	b.Helper()
	withBuild(b, *currentPrograms, func(_ context.Context, current *bench) {
		withBuild(b, *previousPrograms, func(ctx context.Context, previous *bench) { f(ctx, [2]*bench{current, previous}) })
	})
}

// forEachBuild runs f as the sub-benchmarks NAME/current and NAME/previous.
func forEachBuild(b *testing.B, name string, f func(context.Context, *testing.B, *bench)) {
	b.Helper()
	for _, build := range []struct{ name, programs string }{{"current", *currentPrograms}, {"previous", *previousPrograms}} {
		b.Run(name+"/"+build.name, func(b *testing.B) {
			withBuild(b, build.programs, func(ctx context.Context, run *bench) { f(ctx, b, run) })
		})
	}
}
