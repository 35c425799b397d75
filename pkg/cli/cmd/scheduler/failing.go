package scheduler

import (
	"context"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// maxNamed is how many jobs a question names.
const maxNamed = 20

// deleteFailing deletes only the jobs that the user has seen, because a healthy one may fail for a moment.
func (opts *options) deleteFailing(ctx context.Context, s schedules.Scheduler, prefixes []string, yes bool) (int, error) {
	keys, err := s.Failing(ctx, prefixes)
	if err != nil || len(keys) == 0 {
		return 0, err
	}
	if !yes {
		if err := cmdutil.ConfirmRemoval(opts.IOStreams, describe(keys)); err != nil {
			return 0, err
		}
	}
	return s.DeleteEach(ctx, keys)
}

func describe(keys []schedulerapi.Key) string {
	var names []string
	for _, key := range keys[:min(len(keys), maxNamed)] {
		names = append(names, schedules.Name(key))
	}
	if len(keys) > maxNamed {
		names = append(names, "and more")
	}
	return printable.Line(countOf(len(keys)) + " (" + strings.Join(names, ", ") + ")")
}
