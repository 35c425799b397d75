package dashboard

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// timeline returns the clock jumps of a "dapr test" run. In any other runtime directory it follows the real time.
func (r *request) timeline() testapi.Timeline { return testclock.TimelineOf(r.Source.Layout) }

// now returns the time of jobs, workflows and state.
func (r *request) now() time.Time { return time.Now().Add(r.timeline().Offset()) }

// Ago is the template function ago for a time of a job or a workflow.
func (r *request) Ago(t time.Time) string { return ago(r.now().Sub(t)) }

// Waited is Ago for a time of a broker, which has the real clock.
func (r *request) Waited(t time.Time) string { return ago(r.timeline().Since(t)) }
