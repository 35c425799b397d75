package workflow

import (
	"context"
	"errors"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// The engine cannot load an instance whose encryption key is missing, and keeps trying as if the store were down. This
// file has what still works for such an instance, from its row "metadata".

// stalledByKey returns the state of an unfinished instance that cannot be decrypted, and nil for any other.
func (b *Block) stalledByKey(ctx context.Context, id string) *protos.WorkflowState {
	s, err := b.records.Get(ctx, id)
	if err != nil || !s.Damage.Undecryptable() || s.Status != protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED {
		return nil
	}
	return &protos.WorkflowState{
		InstanceId: id, Name: s.Name, WorkflowStatus: s.Status, CreatedTimestamp: timestamppb.New(s.Created), LastUpdatedTimestamp: timestamppb.New(s.Updated),
		FailureDetails: &protos.TaskFailureDetails{ErrorMessage: s.Damage.Error()},
	}
}

// purgeUndecryptable deletes the rows of an instance that cannot be decrypted, and reports whether it has. Its children
// and its parent are unknown. Its reminders fire, find no instance, and are deleted then.
func (b *Block) purgeUndecryptable(ctx context.Context, req *protos.PurgeInstancesRequest) bool {
	if n, _ := b.needFor(req, storeOnly); n.otherApp != "" {
		return false
	}
	instance, err := b.records.Load(ctx, req.GetInstanceId())
	damage, _ := errors.AsType[*record.DamagedError](err)
	return damage.Undecryptable() && b.records.Purge(ctx, instance) == nil
}
