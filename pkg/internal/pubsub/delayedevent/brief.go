package delayedevent

import (
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/internal/encoding/unknownfield"
)

// numberField is our own field of the messages ListJobsRequest and NamedJob. It makes a list brief: of each actor, the
// answer has only the reminders that are due first, without their data, and counts the others. A scheduler that does not
// know the field returns all.
const numberField = 10010

// Brief returns how many reminders of each actor a request asks for, or 0 for a complete list.
func Brief(req *schedulerv1.ListJobsRequest) int { return number(req) }

// SetOmitted says in one reminder of a brief list how many more its actor has.
func SetOmitted(job *schedulerv1.NamedJob, n int) { setNumber(job, n) }

func setNumber(message proto.Message, n int) {
	m := message.ProtoReflect()
	m.SetUnknown(protowire.AppendFixed32(protowire.AppendTag(m.GetUnknown(), numberField, protowire.Fixed32Type), uint32(n)))
}

func number(message proto.Message) int {
	n, _ := protowire.ConsumeFixed32(unknownfield.Find(message, numberField, protowire.Fixed32Type)) // 0 without one
	return int(n)
}
