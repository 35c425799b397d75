package apps

import (
	"context"
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// stepDir has the notes of failed steps. They are apart from the others, because their apps keep running.
func stepDir(l layout.Layout) string { return filepath.Join(l.Logs(), "steps") }

// AnnounceFailedStep lists a step that has failed when it ran again, until withdraw is called or its run ends. a is an app
// whose log has the step's output. Its WaitsFor names the step.
func AnnounceFailedStep(ctx context.Context, l layout.Layout, a Inactive) (withdraw func(), err error) {
	_, withdraw, err = AnnounceInactive(ctx, stepDir(l), a)
	return withdraw, err
}

// FailedSteps returns the notes of AnnounceFailedStep.
func FailedSteps(l layout.Layout) ([]Inactive, error) { return ListInactive(stepDir(l)) }
