package matching

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/history/historytest"
)

func TestAnUnrecordedWaitOfTheDotNetSDKIsNoDeadEnd(t *testing.T) {
	for sdk, firstID := range map[string]string{".NET": "eventId:0", "Python": "eventId:1"} {
		history := historytest.History(t, firstID+` timerCreated{externalEvent{name:"go"}}`, `eventRaised{name:"go"}`)
		assert.Equal(t, sdk == "Python", isDeadEnd(response{req: &protos.WorkflowRequest{PastEvents: history[:1], NewEvents: history[1:]}}), sdk)
	}
}
