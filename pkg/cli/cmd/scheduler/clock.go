package scheduler

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
)

// Now takes the place of the Factory's, because the times in these commands are virtual under "dapr test".
func (opts *options) Now() time.Time {
	return opts.Factory.Now().Add(testclock.TimelineFor(opts.Layout, opts.Kubernetes).Offset())
}
