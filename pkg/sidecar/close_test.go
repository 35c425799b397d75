package sidecar

import (
	"context"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestASidecarThatNeverServedLeavesNoGoroutines(t *testing.T) {
	lookup := env("HOME", t.TempDir(), "DAPR_SAME_USER_ONLY", "true")
	o, err := ParseOptions([]string{
		"--app-id", "shop", "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0", "--dapr-listen-addresses", "127.0.0.1",
	}, lookup)
	require.NoError(t, err)
	var s *Sidecar
	pprof.Do(t.Context(), pprof.Labels("sidecar", "never-served"), func(context.Context) { s, err = New(o, lookup, telemetry.Discard()) })
	require.NoError(t, err)
	hasGoroutines := func() bool {
		var stacks strings.Builder
		require.NoError(t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		return strings.Contains(stacks.String(), "never-served")
	}
	require.True(t, hasGoroutines())
	require.NoError(t, s.Close())
	eventually.True(t, func() bool { return !hasGoroutines() }, "the goroutines end")
}
