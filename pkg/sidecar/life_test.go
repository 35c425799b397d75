package sidecar

import (
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestAStrictStartThatFailsDuringAReloadEnds(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	store := strings.Replace(memoryStore, "state.in-memory", "state.redis", 1) +
		"  metadata: [{name: redisHost, value: '" + silent.Addr().String() + "'}]\n"
	r := startSidecar(t, t.TempDir(), map[string]string{"a.yaml": store}, "--app-id", "a", "--strict-components")
	go func() { // The reloads follow each other without a gap, so one of them runs when the store fails.
		for {
			select {
			case r.reload <- struct{}{}:
			case <-r.ended:
				return
			}
		}
	}()
	eventually.True(t, func() bool {
		log := r.log.String()
		return strings.Contains(log, "has reloaded") || strings.Contains(log, "Dapr runtime stopped") // A slow machine times out first.
	}, "the sidecar reloads")
	require.NoError(t, silent.Close())
	require.ErrorContains(t, r.wait(), "component statestore")
}
