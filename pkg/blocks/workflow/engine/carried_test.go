package engine_test

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestEventsKeepTheirOrderAcrossContinueAsNew(t *testing.T) {
	groupedByName := func(stamp *timestamppb.Timestamp) func([]*protos.HistoryEvent) {
		return func(carried []*protos.HistoryEvent) {
			for i, e := range carried {
				carried[i] = &protos.HistoryEvent{Timestamp: stamp, EventType: e.GetEventType()}
			}
			slices.SortStableFunc(carried, func(a, b *protos.HistoryEvent) int {
				return cmp.Compare(a.GetEventRaised().GetName(), b.GetEventRaised().GetName())
			})
		}
	}
	entity := map[string]task.Workflow{"w": func(c *task.WorkflowContext) (any, error) {
		_, err := sum(c.CreateTimer(time.Hour), c.WaitForSingleEvent("a", -1))
		c.ContinueAsNew(nil, task.WithKeepUnprocessedEvents())
		return nil, err
	}}
	for name, shuffle := range map[string]func([]*protos.HistoryEvent){
		"whole events": slices.Reverse[[]*protos.HistoryEvent], "no times": groupedByName(nil), "zero times": groupedByName(new(timestamppb.Timestamp)),
	} {
		withSDK(t, goSDK, entity, func(t *testing.T, env *environment) {
			env.respond = func(_ context.Context, res *protos.WorkflowResponse) error {
				for _, a := range res.GetActions() {
					shuffle(a.GetCompleteWorkflow().GetCarryoverEvents())
				}
				return nil
			}
			require.NoError(t, env.create("w", "i"))
			for i, event := range []string{"a", "b", "a", "a", "b", "a"} {
				require.NoError(t, env.raise("i", event, i))
			}
			time.Sleep(time.Minute)
			for _, want := range [][]string{{"1", "2", "3", "4", "5"}, {"1", "3", "4", "5"}} {
				time.Sleep(time.Hour)
				var got []string
				for _, e := range env.history("i") {
					if raised := e.GetEventRaised(); raised != nil {
						got = append(got, raised.GetInput().GetValue())
					}
				}
				assert.Equal(t, want, got, name)
			}
		})
	}
}
