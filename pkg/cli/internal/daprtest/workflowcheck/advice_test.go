package workflowcheck

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheAdviceFitsTheEngineOfJavaScript(t *testing.T) {
	for agent, want := range map[string]string{"grpc-node-js/1.14.0": "under another name", "connect-es/2.2.0": `if (ctx.isPatched("NAME"))`} {
		sdk := sdkOf(agent)
		assert.Equal(t, "javascript", newReport(Source{}, nil, sdk, false).SDK)
		assert.Contains(t, keepOldCode(sdk, false), want)
	}
}
