// Package jobstart has our additions to the scheduler's protocol for jobs that start a workflow. They are fields and
// values that Dapr's programs and our older ones do not know, chosen so that none of these takes such a job for one that
// calls the app.
package jobstart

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

	"github.com/hyperdapr/dapr/pkg/internal/encoding/unknownfield"
)

// The values of Workflow.Overlap.
const (
	Skip  = "skip"
	Start = "start"
)

// JobType among the types that a stream accepts asks for the firings of these jobs. No other stream gets them.
const JobType schedulerv1.JobTargetType = 10003

const (
	// workflowField is a field of Job and of WatchJobsResponse with the result of Workflow.Encode. In JobTargetMetadata,
	// it is empty. plannedField is a field of WatchJobsResponse, in Unix microseconds.
	workflowField, plannedField = 10003, 10004
	// version begins the encoding.
	version = "1 "
	// maxName limits the name of the workflow, in bytes.
	maxName = 512
)

// Workflow is what a job starts.
type Workflow struct {
	Name string `json:"name"`
	// Overlap says what a firing does while the job's previous instance has not ended.
	Overlap string `json:"overlap"`
}

// Validate returns an error that names the field that is wrong.
func (w Workflow) Validate() error {
	switch {
	case strings.TrimSpace(w.Name) == "":
		return errors.New("startWorkflow.name is empty: give the name of a workflow of the app")
	case len(w.Name) > maxName || !utf8.ValidString(w.Name) || strings.ContainsFunc(w.Name, unicode.IsControl):
		return fmt.Errorf("startWorkflow.name must be at most %d bytes of UTF-8 without control characters", maxName)
	case w.Overlap != Skip && w.Overlap != Start:
		return fmt.Errorf("startWorkflow.overlap is %.100q: use %s or %s", w.Overlap, Skip, Start)
	}
	return nil
}

// Encode returns the form in which w is sent and stored.
func (w Workflow) Encode() string { return version + w.Overlap + " " + w.Name }

// Set adds the result of Workflow.Encode to a job or a firing, unless it is empty.
func Set(message proto.Message, encoded string) {
	if m := message.ProtoReflect(); encoded != "" {
		m.SetUnknown(protowire.AppendString(protowire.AppendTag(m.GetUnknown(), workflowField, protowire.BytesType), encoded))
	}
}

// Has reports whether Set was called for a job or a firing, or a target is that of Target.
func Has(message proto.Message) bool {
	return unknownfield.Find(message, workflowField, protowire.BytesType) != nil
}

// Of returns what a job or a firing starts, or nil. With an error, it starts something that this release cannot.
func Of(message proto.Message) (*Workflow, error) {
	if !Has(message) {
		return nil, nil
	}
	encoded, _ := protowire.ConsumeString(unknownfield.Find(message, workflowField, protowire.BytesType))
	rest, known := strings.CutPrefix(encoded, version)
	if !known {
		return nil, errors.New("startWorkflow has the format of a later release: upgrade this program")
	}
	w := new(Workflow)
	w.Overlap, w.Name, _ = strings.Cut(rest, " ")
	return w, w.Validate()
}

// Target returns the target for a request that stores such a job. A scheduler that would drop the workflow refuses
// that request, because it finds neither a job nor an actor in the target.
func Target() *schedulerv1.JobTargetMetadata {
	target := new(schedulerv1.JobTargetMetadata)
	target.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, workflowField, protowire.BytesType), nil))
	return target
}

// SetPlanned adds to a firing the time for which it was planned, which is the same for each of its retries.
func SetPlanned(firing *schedulerv1.WatchJobsResponse, planned time.Time) {
	m := firing.ProtoReflect()
	m.SetUnknown(protowire.AppendVarint(protowire.AppendTag(m.GetUnknown(), plannedField, protowire.VarintType), uint64(planned.UnixMicro())))
}

// Planned returns the time of SetPlanned, in UTC.
func Planned(firing *schedulerv1.WatchJobsResponse) time.Time {
	microseconds, _ := protowire.ConsumeVarint(unknownfield.Find(firing, plannedField, protowire.VarintType))
	return time.UnixMicro(int64(microseconds)).UTC()
}
