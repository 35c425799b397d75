package actor

import (
	"context"
	"errors"
	"strings"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/schedule"
)

// Alarm is a reminder or a timer.
type Alarm struct {
	Actor Ref
	Name  string
	// DueTime, Period and TTL have the formats of package schedule, and may be empty.
	DueTime, Period, TTL string
	// Data may be nil.
	Data *anypb.Any
}

// timerKey is the key of a *timer in the context of its firing.
type timerKey struct{}

// CreateTimer starts a timer in this sidecar, in place of one with the same name. The actor may live on another.
func (b *Block) CreateTimer(ctx context.Context, a Alarm, callback string) error {
	if err := b.checkTimer(a.Actor, a.Name); err != nil {
		return err
	}
	plan, err := schedule.ForTimer(a.DueTime, a.Period, a.TTL, b.o.Clock.Now())
	if err != nil {
		return errTimer(err)
	}
	local := b.host.Active(a.Actor) // Lookup would hold a turn that is being drained
	if !local {
		b.awaitDeclares(ctx, a.Actor.Type)
		if err := b.checkStore(a.Actor.Type); err != nil {
			return err
		}
		if local, err = b.livesHere(ctx, a.Actor); err != nil {
			return errTimer(b.withAdvice(a.Actor, err))
		}
	}
	// The names are parts of a request, which they would keep in memory.
	err = b.timers.add(&timer{
		actor: Ref{Type: strings.Clone(a.Actor.Type), ID: strings.Clone(a.Actor.ID)}, plan: plan, local: local,
		firing: firing{timer: true, name: strings.Clone(a.Name), callback: callback, dueTime: a.DueTime, period: a.Period, data: a.Data},
	})
	if err != nil {
		return errTimer(err)
	}
	return nil
}

// DeleteTimer ends a timer of this sidecar, if there is one with the name. A running firing goes on.
func (b *Block) DeleteTimer(actor Ref, name string) error {
	if err := b.checkTimer(actor, name); err != nil {
		return err
	}
	b.timers.remove(actor, name)
	return nil
}

func (b *Block) checkTimer(actor Ref, name string) error {
	if err := b.check(actor); err != nil {
		return err
	}
	return checkSegment("name of the timer", name)
}

// fireTimer delivers one firing. A timer ends when its actor has left this sidecar: on its new one, the actor
// could not delete it.
func (b *Block) fireTimer(ctx context.Context, t *timer) {
	if local, err := b.livesHere(ctx, t.actor); t.local && !local && err == nil || errors.Is(err, placementclient.ErrNoHost) {
		b.timers.stop(t)
		return
	}
	f := t.firing
	err := b.fire(context.WithValue(ctx, timerKey{}, t), host.Call{Actor: t.actor, Callback: f.callback, Reminder: &internalsv1.Reminder{
		ActorType: t.actor.Type, ActorId: t.actor.ID, Name: f.name, DueTime: f.dueTime, Period: f.period, Data: f.data, IsTimer: true,
	}})
	if err != nil && ctx.Err() == nil && !t.ended.Load() {
		b.log.Warn("a firing of a timer has failed, and is not repeated", "actor", t.actor.String(), "name", f.name, "error", err)
	}
}
