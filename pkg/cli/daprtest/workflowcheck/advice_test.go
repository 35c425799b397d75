package workflowcheck

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

func TestTheAdviceFitsTheEngineOfJavaScript(t *testing.T) {
	for agent, want := range map[string]string{"grpc-node-js/1.14.0": "under another name", "connect-es/2.2.0": `if (ctx.isPatched("NAME"))`} {
		sdk := workersdk.Of(agent)
		assert.Equal(t, "javascript", newReport(Source{}, nil, sdk, false).SDK)
		assert.Contains(t, keepOldCode(sdk, false), want)
	}
}

func TestTheAdviceForDotNETWarnsOfANewVersion(t *testing.T) {
	for _, cause := range []replay.Cause{replay.StepChanged, replay.InputMoved, replay.PatchChanged, replay.Throws, inputChanged} {
		for _, versioned := range []bool{true, false} {
			_, fix := explain(replay.Mismatch{Cause: cause}, workersdk.Of("grpc-dotnet/2.80.0 dapr-sdk-dotnet/v1.19.1"), versioned)
			assert.Contains(t, fix, "deploy no new version")
			assert.NotContains(t, fix, "add a new one")
		}
	}
}
