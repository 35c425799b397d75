package workflows_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestIDsThatARequestWouldChangeAreRefused(t *testing.T) {
	var unconnected workflows.App
	_, err := unconnected.Start(t.Context(), workflowapi.StartRequest{Name: "order", ID: "a\xff"})
	require.ErrorContains(t, err, "must be UTF-8")
	for _, id := range []string{".", ".."} {
		_, err = unconnected.Explain(t.Context(), id)
		require.ErrorContains(t, err, "no workflow instance can have the id")
		_, err = unconnected.History(t.Context(), id)
		require.ErrorContains(t, err, "no workflow instance can have the id")
		require.ErrorContains(t, unconnected.Apply(t.Context(), workflows.Change{Action: workflowapi.Terminate}, id).Err, "no workflow instance can have the id")
	}
}
