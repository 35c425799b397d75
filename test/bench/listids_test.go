package main

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var listedInstances = flag.Int("listed", 20_000, "the number of instances in the ListIDs benchmark")

// BenchmarkListIDs compares the CPU time of "dapr workflow list" with the formats ids and json, in the CLI and the sidecar
// together, on SQLite. The formats take turns, and must give the same IDs in the same order.
func BenchmarkListIDs(b *testing.B) {
	forEachBuild(b, "SQLite", func(ctx context.Context, b *testing.B, run *bench) {
		b.Helper()
		h, err := run.workflowHost(ctx, "list", sqliteStore)
		require.NoError(b, err)
		_, err = h.multiply(ctx, *listedInstances)
		require.NoError(b, err)
		var idsCPU, jsonCPU []time.Duration
		for range 3 {
			ids, used := h.timeList(ctx, b, run, "ids")
			idsCPU = append(idsCPU, used)
			whole, used := h.timeList(ctx, b, run, "json")
			jsonCPU = append(jsonCPU, used)
			require.Equal(b, idsInJSON(b, whole), strings.Fields(string(ids)))
		}
		b.ReportMetric(millis(median(idsCPU)), "ms-CPU-ids")
		b.ReportMetric(millis(median(jsonCPU)), "ms-CPU-json")
		b.ReportMetric(millis(median(idsCPU))/millis(median(jsonCPU)), "times(goal:≤0.2)")
	})
}

func (h *workflowHost) timeList(ctx context.Context, b *testing.B, run *bench, format string) (out []byte, cpu time.Duration) {
	b.Helper()
	cmd := command(ctx, filepath.Join(filepath.Dir(run.daprd), "dapr"), "workflow", "list", "--app-id", h.appID, "--output", format)
	cmd.Env = append(os.Environ(), "HOME="+run.home)
	before, err := cpuTime(h.sidecar.pid())
	require.NoError(b, err)
	out, err = cmd.Output()
	require.NoError(b, err)
	after, err := cpuTime(h.sidecar.pid())
	require.NoError(b, err)
	return out, after - before + cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

func idsInJSON(b *testing.B, text []byte) (ids []string) {
	b.Helper()
	var instances []struct{ InstanceID string }
	require.NoError(b, json.Unmarshal(text, &instances))
	require.GreaterOrEqual(b, len(instances), *listedInstances)
	for _, instance := range instances {
		ids = append(ids, instance.InstanceID)
	}
	return ids
}
