package schedulerapi

import (
	"hash/fnv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// A stamp tells a job or reminder from one that has replaced it. The scheduler puts the same stamp into a firing and
// into its response to GetJob, as long as the job is the same.

// NewStamp returns the stamp for the stored definition of a job, which has the time of its start.
func NewStamp(definition string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(definition)) // it never fails
	return max(h.Sum64(), 1)
}

// SetStamp adds a stamp to a message, unless it is 0.
func SetStamp(message proto.Message, stamp uint64) {
	if stamp != 0 {
		stampField.add(message, protowire.AppendFixed64(nil, stamp))
	}
}

// StampOf returns the stamp of a message, or 0 if it has none.
func StampOf(message proto.Message) uint64 {
	stamp, _ := protowire.ConsumeFixed64(stampField.find(message))
	return stamp
}
