package schedulerapi

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// The values of StartWorkflow.Overlap.
const (
	OverlapSkip  = "skip"
	OverlapStart = "start"
)

const (
	// workflowVersion begins the encoding.
	workflowVersion = "1 "
	// maxWorkflowName limits the name of the workflow, in bytes.
	maxWorkflowName = 512
)

// StartWorkflow is what a job starts. Its fields and values on the wire are chosen so that a program which does not know
// them never takes such a job for one that calls the app.
type StartWorkflow struct {
	Name string `json:"name"`
	// Overlap says what a firing does while the job's previous instance has not ended.
	Overlap string `json:"overlap"`
}

// Validate returns an error that names the field that is wrong.
func (w StartWorkflow) Validate() error {
	switch {
	case strings.TrimSpace(w.Name) == "":
		return errors.New("startWorkflow.name is empty: give the name of a workflow of the app")
	case len(w.Name) > maxWorkflowName || !utf8.ValidString(w.Name) || strings.ContainsFunc(w.Name, unicode.IsControl):
		return fmt.Errorf("startWorkflow.name must be at most %d bytes of UTF-8 without control characters", maxWorkflowName)
	case w.Overlap != OverlapSkip && w.Overlap != OverlapStart:
		return fmt.Errorf("startWorkflow.overlap is %.100q: use %s or %s", w.Overlap, OverlapSkip, OverlapStart)
	}
	return nil
}

// Encode returns the form in which w is sent and stored.
func (w StartWorkflow) Encode() string { return workflowVersion + w.Overlap + " " + w.Name }

// SetWorkflow adds the result of StartWorkflow.Encode to a job or a firing, unless it is empty.
func SetWorkflow(message proto.Message, encoded string) {
	if encoded != "" {
		workflowField.add(message, protowire.AppendString(nil, encoded))
	}
}

// HasWorkflow reports whether SetWorkflow was called for a job or a firing, or a target comes from WorkflowTarget.
func HasWorkflow(message proto.Message) bool {
	return workflowField.find(message) != nil
}

// WorkflowOf returns what a job or a firing starts, or nil. With an error, it starts something that this release cannot.
func WorkflowOf(message proto.Message) (*StartWorkflow, error) {
	if !HasWorkflow(message) {
		return nil, nil
	}
	encoded, _ := protowire.ConsumeString(workflowField.find(message))
	rest, known := strings.CutPrefix(encoded, workflowVersion)
	if !known {
		return nil, errors.New("startWorkflow has the format of a later release: upgrade this program")
	}
	w := new(StartWorkflow)
	w.Overlap, w.Name, _ = strings.Cut(rest, " ")
	return w, w.Validate()
}

// WorkflowTarget returns the target for a request that stores such a job. A scheduler that would drop the workflow refuses
// that request, because it finds neither a job nor an actor in the target.
func WorkflowTarget() *schedulerv1.JobTargetMetadata {
	target := new(schedulerv1.JobTargetMetadata)
	workflowField.add(target, protowire.AppendString(nil, ""))
	return target
}

// SetPlanned adds to a firing the time for which it was planned, which is the same for each of its retries.
func SetPlanned(firing *schedulerv1.WatchJobsResponse, planned time.Time) {
	plannedField.add(firing, protowire.AppendVarint(nil, uint64(planned.UnixMicro())))
}

// Planned returns the time of SetPlanned, in UTC.
func Planned(firing *schedulerv1.WatchJobsResponse) time.Time {
	microseconds, _ := protowire.ConsumeVarint(plannedField.find(firing))
	return time.UnixMicro(int64(microseconds)).UTC()
}
