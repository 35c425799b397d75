package matching

import (
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

// CheckActivity wraps workers.ErrUnregistered if Options.Stalls is true and the worker lacks an activity. The caller must then
// drop the result and try again later: once stored, the failure would outlast a rollback.
func (m *Matcher) CheckActivity(req *protos.ActivityRequest, res *protos.ActivityResponse) error {
	failure := res.GetFailureDetails()
	if failure == nil || !m.o.Stalls() {
		return nil
	}
	if workersdk.IsMissingActivity(failure.GetErrorMessage(), req.GetName()) {
		return fmt.Errorf("%w %s", workers.ErrUnregistered, req.GetName())
	}
	return nil
}
