package flows_test

import (
	"slices"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

func TestCheckFindsEveryDamage(t *testing.T) {
	plan := flows.Plan{{Chain: 5}, {Anew: true}, {FanOut: 2}, {Timer: time.Second}, {Event: "go"}, {Children: []flows.Plan{{{Chain: 1}}}}}
	whole := map[string][]string{
		"parent": {
			`{"executionStarted":{}}`,
			`{"eventId":0,"taskScheduled":{"input":"{\"value\":1}"}}`,
			`{"eventId":1,"taskScheduled":{"input":"{\"value\":2}"}}`,
			`{"taskCompleted":{"taskScheduledId":1,"result":"{\"value\":2,\"run\":10}"}}`,
			`{"taskCompleted":{"taskScheduledId":0,"result":"{\"value\":1,\"run\":200}"}}`,
			`{"eventId":2,"timerCreated":{}}`,
			`{"timerFired":{"timerId":2}}`,
			`{"eventRaised":{"name":"go","input":"{\"value\":1,\"run\":3000}"}}`,
			`{"eventId":3,"childWorkflowInstanceCreated":{"instanceId":"child","input":"[{\"chain\":1}]"}}`,
			`{"childWorkflowInstanceCompleted":{"taskScheduledId":3,"result":"{\"value\":1,\"run\":4}"}}`,
			`{"executionCompleted":{"workflowStatus":"ORCHESTRATION_STATUS_COMPLETED","result":"{\"value\":5,\"run\":3214}"}}`,
		},
		"child": {
			`{"executionStarted":{}}`,
			`{"eventId":0,"taskScheduled":{"input":"{\"value\":1}"}}`,
			`{"taskCompleted":{"taskScheduledId":0,"result":"{\"value\":1,\"run\":4}"}}`,
			`{"executionCompleted":{"workflowStatus":"ORCHESTRATION_STATUS_COMPLETED","result":"{\"value\":1,\"run\":4}"}}`,
		},
	}
	check := func(changed string, lines []string) error {
		_, err := flows.Check("parent", plan, func(id string) (events []*protos.HistoryEvent, _ error) {
			history := whole[id]
			if id == changed {
				history = lines
			}
			for _, line := range history {
				e := new(protos.HistoryEvent)
				require.NoError(t, protojson.Unmarshal([]byte(line), e))
				events = append(events, e)
			}
			return events, nil
		})
		return err
	}
	require.NoError(t, check("", nil))
	for id, lines := range whole {
		for i, line := range lines {
			assert.Error(t, check(id, slices.Delete(slices.Clone(lines), i, i+1)), "%s without %s", id, line)
			assert.Error(t, check(id, slices.Insert(slices.Clone(lines), i, line)), "%s with %s twice", id, line)
		}
	}

	otherRun := slices.Clone(whole["parent"])
	otherRun[3] = `{"taskCompleted":{"taskScheduledId":1,"result":"{\"value\":2,\"run\":11}"}}`
	assert.ErrorContains(t, check("parent", otherRun), "the results in the history make")
	assert.ErrorContains(t, check("child", []string{
		whole["child"][0], whole["child"][1],
		`{"taskCompleted":{"taskScheduledId":0,"result":"{\"value\":1,\"run\":5}"}}`,
		`{"executionCompleted":{"workflowStatus":"ORCHESTRATION_STATUS_COMPLETED","result":"{\"value\":1,\"run\":5}"}}`,
	}), "the child's own history", "the child has run twice")
}
