package engine

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// maxNewID limits the id that a client, a job or a subscription chooses, in bytes. The ids of children are derived from
// it, and have the rest of reservedactor.MaxInstanceID.
const maxNewID = 1024

// checkIDLength returns an error with the code InvalidArgument for an id above a limit in bytes.
func checkIDLength(id string, limit int) error {
	if len(id) > limit {
		return status.Errorf(codes.InvalidArgument, "the workflow instance %.100q cannot exist: its id has %d bytes: use at most %d", id, len(id), limit)
	}
	return nil
}
