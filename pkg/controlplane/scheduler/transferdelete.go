package scheduler

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// deleteEntries deletes only entries that listEntries would return to the caller, and ignores all other keys.
func (s *Scheduler) deleteEntries(ctx context.Context, call stateapi.DeleteCall) (none struct{}, _ error) {
	a, err := s.entriesOf(ctx, call.Owner)
	if err != nil {
		return none, err
	}
	if len(call.Keys) > stateapi.MaxEntries {
		return none, status.Errorf(codes.InvalidArgument, "one request can have at most %d entries", stateapi.MaxEntries)
	}
	var writes []*write
	for _, neutral := range call.Keys {
		key, err := a.bind(neutral)
		if err == nil {
			err = key.Validate()
		}
		if err != nil {
			return none, status.Errorf(codes.InvalidArgument, "%s: %v", stateapi.DescribeEntry(neutral), err)
		}
		stored, own := a.engine.get(key.String())
		if own && key.ActorType != "" {
			own, _ = a.selects(a.ownerOf(stored.routeKey()), &stored)
		}
		if own {
			writes = append(writes, &write{key: stored.key})
		}
	}
	return none, a.engine.commitAll(ctx, writes)
}
