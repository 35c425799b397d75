package scheduler

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// oneFailingJob is a scheduler with that job.
type oneFailingJob struct {
	schedulerapi.Admin
	deleted int
}

func (*oneFailingJob) List(context.Context, schedulerapi.ListRequest) (schedulerapi.Page, error) {
	key := schedulerapi.Key{Namespace: "default", AppID: "shop", Name: "invoices"}
	return schedulerapi.Page{Records: []schedulerapi.Record{{Key: key, Attempts: 1}}}, nil
}

func (o *oneFailingJob) Delete(_ context.Context, req schedulerapi.DeleteRequest) (int, error) {
	o.deleted += len(req.Keys)
	return len(req.Keys), nil
}

func TestFailingJobsAreNamedBeforeTheyAreDeleted(t *testing.T) {
	streams, _, _, _ := iostreams.Test()
	opts := &options{Factory: &cmdutil.Factory{IOStreams: streams}}
	var admin oneFailingJob

	_, err := opts.deleteFailing(t.Context(), schedules.Of(&admin), []string{""}, false)
	require.ErrorContains(t, err, "1 job (app/shop/invoices) with --yes")
	require.Zero(t, admin.deleted)

	_, err = opts.deleteFailing(t.Context(), schedules.Of(&admin), []string{""}, true)
	require.NoError(t, err)
	require.Equal(t, 1, admin.deleted)
}
