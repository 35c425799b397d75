package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
)

// The outbox recovers its work from the history. But a history cannot show whether a detached workflow has started, and
// continue-as-new deletes the history that would show a sent event. These effects therefore happen before their turn is
// committed. A repeated turn gives each the same key, by which the receiver recognizes the repetition.

// sentPatience is how long a turn that continues as new waits for the events of earlier turns, before it frees its
// permit and is tried again.
const sentPatience = 5 * time.Second

// effectKey identifies a step of an execution. The 0 keeps the keys equal to those that are stored already.
func (e *Engine) effectKey(id string, started *event, step int32) string {
	return fmt.Sprintf("%s %s %s 0 %d", e.opts.AppID, id, executionOf(started), step)
}

// eventsOnTheirWay returns the messages with sent events, which could not be recovered after continue-as-new.
func (o *outbox) eventsOnTheirWay() (sent []*message) {
	for key, m := range o.messages {
		if key.kind == workRaiseEvent {
			sent = append(sent, m)
		}
	}
	return sent
}

// runEffects waits in the background for some earlier messages, and then causes the effects of a turn. When that is done,
// handleResponse gets the turn again, perhaps with an error.
func (r *turnRunner) runEffects(t *turn, earlier []*message, effects []*event) error {
	// If an event of the turn were lost in a crash, another event could cause a different effect with the same key.
	if len(effects) > 0 && len(r.data.unsaved) > 0 {
		if err := r.committer.flush(); err != nil {
			return err
		}
	}
	t.ready = false
	r.engine.goroutines.Go(func() {
		err := awaitMessages(t.ctx, earlier)
		if err == nil {
			err = r.engine.causeEffects(r.id, t, effects)
		}
		r.mailbox.post(func() {
			t.ready = true
			t.effectsDone = true
			t.err = err
		})
	})
	return nil
}

func awaitMessages(ctx context.Context, messages []*message) error {
	ctx, cancel := context.WithTimeout(ctx, sentPatience)
	defer cancel()
	for _, m := range messages {
		select {
		case <-m.done:
		case <-ctx.Done():
			return errors.New("the workflow cannot continue as new until the events that it has sent have arrived: check their receivers")
		}
	}
	return nil
}

func (e *Engine) causeEffects(by string, t *turn, effects []*event) error {
	detached := make(map[int32]*protos.WorkflowAction)
	for _, a := range t.response.GetActions() {
		if a.GetCreateDetachedWorkflow() != nil {
			detached[a.GetId()] = a
		}
	}
	var group errgroup.Group
	group.SetLimit(maxSending)
	for _, step := range effects {
		group.Go(func() error {
			if step.GetEventSent() != nil {
				return e.sendLastEvent(t.ctx, by, step, t.started)
			}
			return e.startDetached(t.ctx, by, detached[step.GetEventId()], t.started)
		})
	}
	return group.Wait()
}

// sendLastEvent sends an event of a turn that continues as new. It returns only temporary errors, and logs a refusal.
func (e *Engine) sendLastEvent(ctx context.Context, by string, step, started *event) error {
	err := e.raiseSent(ctx, step, newDeliveryKey("sent "+e.effectKey(by, started, step.GetEventId())))
	switch {
	case failures.PermanentFromInstance(err):
		e.opts.Log.Warn("another instance has refused an event of a workflow", "instance", by, "error", err)
	case err != nil:
		return fmt.Errorf("send the event %q to %s: %w", step.GetEventSent().GetName(), step.GetEventSent().GetInstanceId(), err)
	}
	return nil
}

// raiseSent delivers the event of an EventSent. Without a key, the receiver recognizes a repetition by the step's time.
func (e *Engine) raiseSent(ctx context.Context, step *event, key ...deliveryKey) error {
	sent := step.GetEventSent()
	// All events of one turn have the same time, so the target would take two equal ones for a repetition. Adding the
	// id of the step as nanoseconds tells them apart.
	raised := eventAt(step.GetTimestamp().AsTime().Add(time.Duration(step.GetEventId())))
	raised.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: sent.GetName(), Input: sent.GetInput()}}
	addDeliveryKeys(raised, key...)
	to := address{appID: step.GetRouter().GetTargetAppID(), id: sent.GetInstanceId(), expectation: expectation{nested: true}}
	return e.call(ctx, to, methodAddEvent, raised, nil)
}
