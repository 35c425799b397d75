package schedules_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// oneListing is a scheduler whose jobs fit on one page.
type oneListing struct {
	schedulerapi.Admin
	records []schedulerapi.Record
	deleted []string
}

func (l *oneListing) List(_ context.Context, req schedulerapi.ListRequest) (page schedulerapi.Page, _ error) {
	for _, r := range l.records {
		if strings.HasPrefix(r.Key.String(), req.Prefix) {
			page.Records = append(page.Records, r)
		}
	}
	return page, nil
}

func (l *oneListing) Delete(_ context.Context, req schedulerapi.DeleteRequest) (int, error) {
	for _, key := range req.Keys {
		l.deleted = append(l.deleted, schedules.Name(key))
	}
	return len(req.Keys), nil
}

func TestDeleteFailingSparesHealthyJobsAndWorkflows(t *testing.T) {
	var admin oneListing
	for name, attempts := range map[string]uint32{
		"app/shop/refund": 1, "app/shop/tidy": 0, "actor/Cart/ann/expire": 9, "actor/Cart/bob/expire": 0, "workflow/shop/w/timer-0": 9,
	} {
		key, err := schedules.ParseName("ns", name)
		require.NoError(t, err)
		admin.records = append(admin.records, schedulerapi.Record{Key: key, Attempts: attempts})
	}
	prefixes, err := schedules.Prefixes("ns", "all")
	require.NoError(t, err)
	failing, err := schedules.Of(&admin).Failing(t.Context(), prefixes)
	require.NoError(t, err)
	count, err := schedules.Of(&admin).DeleteEach(t.Context(), failing)
	require.NoError(t, err)
	require.Equal(t, 2, count)
	require.ElementsMatch(t, []string{"app/shop/refund", "actor/Cart/ann/expire"}, admin.deleted)
}
