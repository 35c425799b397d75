package workflow

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"
)

func TestAClientGetsOnlyAStatusThatItKnows(t *testing.T) {
	for agent, want := range map[string]string{
		"grpc-node-js/1.12.5": "RUNNING", "dapr-sdk-java/v1.17.0 grpc-java-netty/1.69.0": "RUNNING",
		"grpc-python/1.76.0": "STALLED", "grpc-dotnet/2.71.0": "STALLED", "grpc-go/1.80.0": "STALLED", "": "STALLED",
	} {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("user-agent", agent))
		res, err := instanceResponse(ctx, nil, &protos.WorkflowState{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED}, nil)
		require.NoError(t, err)
		assert.Equal(t, want, statusName(res.GetWorkflowState().GetWorkflowStatus()), agent)
	}
}
