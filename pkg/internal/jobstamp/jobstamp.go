// Package jobstamp tells a job or reminder from one that has replaced it. The scheduler puts the same number into a
// firing and into its answer to GetJob, as long as the job is the same. The number is a field of our own, which Dapr's
// programs and our older ones ignore.
package jobstamp

import (
	"hash/fnv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/internal/encoding/unknownfield"
)

const field = 10002

// New returns the stamp for the stored definition of a job, which has the time of its start.
func New(definition string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(definition)) // it never fails
	return max(h.Sum64(), 1)
}

// Set adds a stamp to a message, unless it is 0.
func Set(message proto.Message, stamp uint64) {
	if m := message.ProtoReflect(); stamp != 0 {
		m.SetUnknown(protowire.AppendFixed64(protowire.AppendTag(m.GetUnknown(), field, protowire.Fixed64Type), stamp))
	}
}

// Of returns the stamp of a message, or 0 if it has none.
func Of(message proto.Message) uint64 {
	stamp, _ := protowire.ConsumeFixed64(unknownfield.Find(message, field, protowire.Fixed64Type)) // 0 without one
	return stamp
}
