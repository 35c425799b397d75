package schedulerapi

import (
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
)

// add appends the field with an encoded value to a message.
func (f field) add(message proto.Message, value []byte) {
	m := message.ProtoReflect()
	m.SetUnknown(append(protowire.AppendTag(m.GetUnknown(), fields[f].number, fields[f].kind), value...))
}

// find returns the encoded value of the field, or nil. protowire decodes nil as the zero value.
func (f field) find(message proto.Message) []byte {
	return protofield.FindUnknown(message, fields[f].number, fields[f].kind)
}

// SetCollapse makes a job fire once for all the firings that it has missed. Dapr's scheduler ignores that.
func SetCollapse(job *schedulerv1.Job) {
	if !Collapses(job) {
		collapseField.add(job, protowire.AppendVarint(nil, 1))
	}
}

// Collapses reports whether SetCollapse was called for a job, also one from GetJob or ListJobs.
func Collapses(job *schedulerv1.Job) bool { return collapseField.find(job) != nil }

// SetOptional marks the request for a job that its sender can do without. The scheduler refuses it with ResourceExhausted
// once half of the namespace's quota is used, so such jobs never keep others out. An older scheduler ignores the field.
func SetOptional(req *schedulerv1.ScheduleJobRequest) {
	optionalField.add(req, protowire.AppendVarint(nil, 1))
}

// Optional reports whether SetOptional was called for a request.
func Optional(req *schedulerv1.ScheduleJobRequest) bool { return optionalField.find(req) != nil }

// SetExactJSON adds to a job's data the JSON from which it was made. It removes other unknown fields.
func SetExactJSON(data *anypb.Any, text []byte) {
	data.ProtoReflect().SetUnknown(nil)
	exactJSONField.add(data, protowire.AppendBytes(nil, text))
}

// ExactJSON returns the text of SetExactJSON, or nil. It may be invalid, because a gRPC client can store anything.
func ExactJSON(data *anypb.Any) []byte {
	unknown := data.ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(unknown)
	if f := fields[exactJSONField]; number != f.number || kind != f.kind {
		return nil
	}
	text, _ := protowire.ConsumeBytes(unknown[n:]) // nil if it is damaged
	return text
}

// SetBrief makes a list brief: of each actor, the response has only the limit reminders that are due first, without their
// data, and counts the others. A scheduler that does not know the field returns all.
func SetBrief(req *schedulerv1.ListJobsRequest, limit int) {
	briefField.add(req, protowire.AppendFixed32(nil, uint32(limit)))
}

// Brief returns the limit of SetBrief, or 0 for a complete list.
func Brief(req *schedulerv1.ListJobsRequest) int {
	limit, _ := protowire.ConsumeFixed32(briefField.find(req))
	return int(limit)
}

// SetOmitted says in one reminder of a brief list how many more its actor has.
func SetOmitted(job *schedulerv1.NamedJob, n int) {
	briefField.add(job, protowire.AppendFixed32(nil, uint32(n)))
}

// Omitted returns the number of SetOmitted, or 0.
func Omitted(job *schedulerv1.NamedJob) int {
	n, _ := protowire.ConsumeFixed32(briefField.find(job))
	return int(n)
}
