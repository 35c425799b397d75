package actor

import (
	"context"
	"errors"
	"net/http"
	"strings"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// Alarm is a reminder or a timer.
type Alarm struct {
	Actor Ref
	Name  string
	// DueTime, Period and TTL have the formats of package schedule, and may be empty.
	DueTime, Period, TTL string
	// Data may be nil.
	Data *anypb.Any
	// CollapseMissed makes a reminder fire once for all the firings that it has missed. A timer always leaves them out.
	CollapseMissed bool
}

// timerKey is the key of a *timer in the context of its firing.
type timerKey struct{}

// CreateTimer starts a timer in this sidecar, in place of one with the same name. The actor may live on another.
func (b *Block) CreateTimer(ctx context.Context, a Alarm, callback string) error {
	if err := b.checkTimer(a.Actor, a.Name); err != nil {
		return err
	}
	b.host.NoteCall(ctx, a.Actor)
	plan, err := schedule.ForTimer(a.DueTime, a.Period, a.TTL, b.o.Clock.Now())
	if err != nil {
		return errTimer(err)
	}
	local, err := b.hostsNow(ctx, a.Actor, errTimer)
	if err != nil {
		return err
	}
	if plan.Expiry.Equal(plan.First) { // Dapr takes a ttl of zero, and never fires
		b.timers.remove(a.Actor, a.Name)
		return nil
	}
	// The names are parts of a request, which they would keep in memory.
	err = b.timers.add(&timer{
		actor: Ref{Type: strings.Clone(a.Actor.Type), ID: strings.Clone(a.Actor.ID)}, ttl: a.TTL, plan: plan, local: local,
		firing: firing{timer: true, name: strings.Clone(a.Name), callback: callback, dueTime: a.DueTime, period: a.Period, data: a.Data},
	})
	if err != nil {
		return errTimer(err)
	}
	return nil
}

// hostsNow reports whether an actor lives on this sidecar. fail converts an error of placement.
func (b *Block) hostsNow(ctx context.Context, actor Ref, fail func(error) error) (bool, error) {
	if b.host.Active(actor) { // Lookup would hold a turn that is being drained
		return true, nil
	}
	b.awaitDeclares(ctx, actor.Type)
	if err := b.checkStore(actor.Type); err != nil {
		return false, err
	}
	local, err := b.livesHere(ctx, actor)
	if err != nil {
		return false, fail(b.withAdvice(actor, err))
	}
	return local, nil
}

// checkOwn returns an error unless an actor lives on this sidecar, which then has the timers that it has created.
func (b *Block) checkOwn(ctx context.Context, actor Ref) error {
	if err := b.check(actor); err != nil {
		return err
	}
	if !b.findDeclared(ctx, actor.Type) {
		return errTimerNotOwned(b.notHosted(actor.Type))
	}
	local, err := b.hostsNow(ctx, actor, func(err error) error { return errInternal("ERR_ACTOR_TIMER_GET", "error getting actor timer", err) })
	if err == nil && !local {
		return errTimerNotOwned(": " + actor.String() + " lives on another sidecar; ask from one of its methods")
	}
	return err
}

// getTimer returns a timer of an actor that lives on this sidecar.
func (b *Block) getTimer(ctx context.Context, actor Ref, name string) (*timer, error) {
	if err := b.checkTimer(actor, name); err != nil {
		return nil, err
	}
	if err := b.checkOwn(ctx, actor); err != nil {
		return nil, err
	}
	if t := b.timers.find(actor, name); t != nil {
		return t, nil
	}
	return nil, apierror.New("ERR_ACTOR_TIMER_NOT_FOUND", http.StatusNotFound, codes.NotFound, "actor timer not found: %s", name)
}

// listTimers returns the timers of an actor that lives on this sidecar, sorted by name.
func (b *Block) listTimers(ctx context.Context, actor Ref) ([]*timer, error) {
	if err := b.checkOwn(ctx, actor); err != nil {
		return nil, err
	}
	return b.timers.of(actor), nil
}

// registered returns the parameters with which a timer was created.
func (t *timer) registered() Alarm {
	f := t.firing
	return Alarm{Actor: t.actor, Name: f.name, DueTime: f.dueTime, Period: f.period, TTL: schedule.ForSDKs(t.ttl), Data: f.data}
}

// DeleteTimer ends a timer of this sidecar, if there is one with the name. A running firing goes on.
func (b *Block) DeleteTimer(ctx context.Context, actor Ref, name string) error {
	if err := b.checkTimer(actor, name); err != nil {
		return err
	}
	if name == echoTimer {
		b.host.NoteEcho(actor)
	}
	b.host.NoteCall(ctx, actor)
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
		b.log.Log(ctx, errclass.LevelOfAttempt(err), "a firing of a timer has failed, and is not repeated", "actor", t.actor.String(), "name", f.name, "error", err)
	}
}
