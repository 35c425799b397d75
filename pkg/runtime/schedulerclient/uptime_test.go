package schedulerclient_test

import (
	"context"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestTheTimeOfReceivingWorkflowJobsBeginsAgainAfterAGap(t *testing.T) {
	m := newMember(t)
	m.hosts <- []string{m.address}
	c := run(t, schedulerclient.Options{Addresses: []string{m.address}}, nil)
	next(t, m.streams)
	handle := func(context.Context, *schedulerv1.WatchJobsResponse) error { return nil }
	c.HandleWorkflowJobs(handle)
	for range 2 {
		eventually.True(t, func() bool {
			_, ok := c.WorkflowJobsSince()
			return !ok
		}, "an app without a worker receives none")
		connected := time.Now()
		c.HandleReminders([]string{reservedactor.Type("ns", "app", reservedactor.Workflow)}, handle)
		next(t, m.streams)
		since, ok := c.WorkflowJobsSince()
		require.True(t, ok)
		require.False(t, since.Before(connected))
		c.HandleReminders(nil, handle)
		next(t, m.streams)
	}
}
