package schedules

import (
	"context"
	"slices"
	"strings"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// sortedKeys is a scheduler that only lists.
type sortedKeys struct {
	schedulerapi.Admin
	keys []schedulerapi.Key
}

func (s sortedKeys) List(_ context.Context, req schedulerapi.ListRequest) (page schedulerapi.Page, _ error) {
	for _, key := range s.keys {
		if !strings.HasPrefix(key.String(), req.Prefix) || key.String() <= req.After {
			continue
		}
		if len(page.Records) == req.Limit {
			page.Next = page.Records[req.Limit-1].Key.String()
			break
		}
		page.Records = append(page.Records, schedulerapi.Record{Key: key, Job: &schedulerv1.Job{}})
	}
	return page, nil
}

func TestPagesHaveTheUsersJobsFirstAndDelayedEventsOnlyByTheirFilter(t *testing.T) {
	events := []string{"event/shop/bus/t/a", "event/shop/bus/t/b", "event/shop/bus/u/a"}
	users := []string{"app/shop/tidy", "actor/Cart/ann/expire", "actor/shelf/hat/count", "actor/shelf/hat/refill"}
	engine := []string{"actor/dapr.internal.ns.shop.sweeper/retention/expire-1", "workflow/shop/w/timer-0", "workflow/shop/w/timer-1"}
	var admin sortedKeys
	for _, name := range slices.Concat(users, events, engine, []string{"event/web/bus/t/a"}) {
		key, err := ParseName("ns", name)
		require.NoError(t, err)
		admin.keys = append(admin.keys, key)
	}
	slices.SortFunc(admin.keys, func(a, b schedulerapi.Key) int { return strings.Compare(a.String(), b.String()) })
	for filter, want := range map[string][]string{
		All: slices.Concat(users, engine), Workflow: engine, "workflow/shop": engine[1:], "actor/shelf": users[2:], "event/shop": events,
	} {
		prefixes, err := Prefixes("ns", filter)
		require.NoError(t, err)
		slices.Reverse(prefixes) // as the dashboard does
		for limit := 1; limit <= 8; limit++ {
			var names []string
			for token, more := "", true; more; more = token != "" {
				var jobs []Job
				jobs, token, err = Scheduler{admin}.Page(t.Context(), prefixes, token, limit)
				require.NoError(t, err)
				require.LessOrEqual(t, len(jobs), limit)
				for _, job := range jobs {
					names = append(names, job.Name)
				}
			}
			require.Equal(t, want, names, "%s in pages of %d", filter, limit)
		}
	}
}
