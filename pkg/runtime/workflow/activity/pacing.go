package activity

import (
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/admission"
)

// maxWindows limits the activities whose windows are remembered, because other apps can send any name.
const maxWindows = 1000

// windowOf returns the window that slows the activities with a name down to what the sidecar's components carry.
func (r *Runner) windowOf(name string) *admission.Window {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known, ok := r.windows.Get(name); ok {
		return known.(*admission.Window)
	}
	w := r.o.Load.NewWindow()
	r.windows.Add(name, w)
	return w
}

// checkRefused returns a temporary error in place of a failure, which may be nil, that this sidecar has caused by
// refusing a request during the run. The owner then repeats the activity, and the workflow sees nothing.
func checkRefused(run admission.Watch, failure *protos.TaskFailureDetails) error {
	if !run.Overloaded() {
		return nil
	}
	for f := failure; f != nil; f = f.GetInnerFailure() {
		if admission.QuotesRefusal(f.GetErrorType() + " " + f.GetErrorMessage()) {
			return fmt.Errorf("the activity has failed with %.300q; %w", workflowhistory.FailureText(f), admission.ErrOverloaded)
		}
	}
	return nil
}
