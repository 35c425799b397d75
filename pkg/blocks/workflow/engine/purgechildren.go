package engine

import (
	"context"
	"time"
)

// A parent that is purged by force may still be starting children. Its purge therefore has rounds, each of which
// deletes the children that the earlier ones may have missed.

const (
	// maxPurgeRounds lets the purge end even if the parent never stops starting children.
	maxPurgeRounds = 5
	// purgeStartWait is how long a round waits for the starts that are on their way.
	purgeStartWait = 2 * time.Second
)

// unpurgedChild is a child that a recursive purge has yet to delete.
type unpurgedChild struct {
	key  workKey
	step *event
	// starting is the message that may still create the child, or nil.
	starting *message
}

// unpurgedChildren returns the children of the history, except those that were purged and are not being started again.
func (o *outbox) unpurgedChildren(purged map[workKey]bool) (children []unpurgedChild) {
	starting := o.startingChildren()
	for _, step := range o.data.rec.History {
		if step.GetChildWorkflowInstanceCreated() == nil {
			continue
		}
		child := unpurgedChild{key: o.keyOf(step, workCreateChild), step: step, starting: starting[childOf(o.id, step)]}
		if !purged[child.key] || child.starting != nil {
			children = append(children, child)
		}
	}
	return children
}

// purgeRound purges some children, and returns how many instances it has deleted. It notes in purged those whose starts
// had arrived before.
func (e *Engine) purgeRound(ctx context.Context, id string, children []unpurgedChild, purged map[workKey]bool, o PurgeOptions) (int, error) {
	waitCtx, cancel := context.WithTimeout(ctx, purgeStartWait)
	defer cancel()
	steps := make([]*event, len(children))
	for i, child := range children {
		steps[i] = child.step
		purged[child.key] = true
		if child.starting == nil {
			continue
		}
		select {
		case <-child.starting.done:
		case <-waitCtx.Done():
			purged[child.key] = false
		}
	}
	return e.purgeChildren(ctx, id, steps, o)
}
