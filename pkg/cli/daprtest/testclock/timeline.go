package testclock

import (
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

const (
	// RunPrefix begins the name of a test run's directory, which has its runtime directory.
	RunPrefix = "dapr-test-"
	// ControlDir is the name of the testapi.World beside that runtime directory.
	ControlDir = "control"
)

// TimelineOf returns the timeline of a runtime directory. It is the real time unless that belongs to a running or a kept test run.
func TimelineOf(l layout.Layout) testapi.Timeline {
	run := filepath.Dir(l.Root)
	if !strings.HasPrefix(filepath.Base(run), RunPrefix) {
		return testapi.Timeline{}
	}
	t, _ := testapi.ReadTimeline(filepath.Join(run, ControlDir)) // without the file, the clock has not jumped
	return t
}

// TimelineFor is TimelineOf for a command, which has the real time in a cluster.
func TimelineFor(dir func() (layout.Layout, error), kubernetes bool) testapi.Timeline {
	if kubernetes || dir == nil {
		return testapi.Timeline{}
	}
	l, _ := dir() // without one, the command fails anyway
	return TimelineOf(l)
}
