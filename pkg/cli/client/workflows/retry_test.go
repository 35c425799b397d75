package workflows

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestTheCourseShowsEarlierRetries(t *testing.T) {
	b := newCourseBuilder()
	eachOf(t, b.add, `timestamp{seconds:1} eventRaised{name:"go"}`, `timestamp{seconds:1} eventId:0 taskScheduled{name:"pay"}`,
		`timestamp{seconds:6} taskCompleted{}`, `timestamp{seconds:6} eventId:1 taskScheduled{name:"ship"}`, `timestamp{seconds:7} taskCompleted{taskScheduledId:1}`)
	retryAfter := func(second int64, message string) workflowapi.EarlierRetry {
		return workflowapi.EarlierRetry{Time: time.Unix(second+1, 0), Steps: []workflowapi.RetriedStep{{Time: time.Unix(second, 0), ErrorMessage: message}}}
	}
	course := b.finish()
	course.AddRetries([]workflowapi.EarlierRetry{retryAfter(2, " down"), retryAfter(4, " busy")})
	var got []string
	for _, s := range course.Steps {
		for _, a := range s.Attempts {
			got = append(got, fmt.Sprintf("%s %d-%d%s", s.Name, a.Begin.Unix(), a.End.Unix(), a.Error))
		}
	}
	assert.Equal(t, []string{"go 1-1", "pay 1-2 down", "pay 3-4 busy", "pay 5-6", "Retried 3-3", "Retried 5-5", "ship 6-7"}, got)
}
