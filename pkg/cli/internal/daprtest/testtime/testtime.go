// Package testtime gives commands the virtual time of the "dapr test" whose runtime folder they use.
package testtime

import (
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

const (
	// Prefix begins the name of a test run's folder, which has its runtime folder.
	Prefix = "dapr-test-"
	// Folder is the name of the testapi.World beside that runtime folder.
	Folder = "control"
)

// Of returns the timeline of a runtime folder. It is the real time unless that belongs to a running or a kept test run.
func Of(l layout.Layout) testapi.Timeline {
	run := filepath.Dir(l.Root)
	if !strings.HasPrefix(filepath.Base(run), Prefix) {
		return testapi.Timeline{}
	}
	t, _ := testapi.ReadTimeline(filepath.Join(run, Folder)) // without the file, the clock has not jumped
	return t
}

// For is Of for a command, which has the real time in a cluster.
func For(folder func() (layout.Layout, error), kubernetes bool) testapi.Timeline {
	if kubernetes || folder == nil {
		return testapi.Timeline{}
	}
	l, _ := folder() // without one, the command fails anyway
	return Of(l)
}
