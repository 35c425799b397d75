package grpcapi_test

import (
	"bytes"
	"strings"
	"testing"

	runtimev1pb "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestRefusalForMemoryIsLoggedAndCounted(t *testing.T) {
	const limit = 1 << 20 // not even one large request can wait
	var logged bytes.Buffer
	log := telemetry.NewLogger(&logged, telemetry.LogOptions{})
	load := admission.NewLoad(limit, log)
	load.Memory().Measure = func() memory.Usage { return memory.Usage{Allocated: limit, Live: limit} }
	errorCodes := prometheus.NewRegistry()
	settings := grpcapi.Settings{APILog: log, Errors: apierror.NewCounter(errorCodes)}
	conn, stop := start(t, grpcapi.Options{Load: load, Settings: settings}, api{getState: echoState})

	_, err := runtimev1pb.NewDaprClient(conn).GetState(t.Context(), &runtimev1pb.GetStateRequest{StoreName: "store", Key: strings.Repeat("x", limit)})
	require.True(t, admission.IsBusy(err), err)
	require.NoError(t, stop())
	assert.Contains(t, logged.String(), runtimev1pb.Dapr_GetState_FullMethodName)
	assert.Contains(t, logged.String(), "refused for lack of memory")
	assert.Equal(t, 1, testutil.CollectAndCount(errorCodes))
	symptoms := load.Symptoms(t.Context())
	require.Len(t, symptoms, 1)
	assert.Equal(t, 1, symptoms[0].Count)
}
