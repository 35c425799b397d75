package binding

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"

	"github.com/hyperdapr/dapr/pkg/blocks/binding/cronjob"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// appCron makes the events of a cron binding with oncePerApp from the firings of its job.
type appCron struct {
	contrib.InputBinding
	timer *cronjob.Timer
	hooks testhooks.Hooks
	// idle is set while the binding is not read because of the app's response.
	idle atomic.Bool
}

var _ Durable = (*appCron)(nil)

func (b *Block) newAppCron(opened *binding, schedule string, mode cronjob.Mode) (*appCron, error) {
	if b.crons == nil {
		return nil, errors.New("metadata oncePerApp needs a scheduler: " + b.o.WhyNoScheduler)
	}
	timer, err := b.crons.NewTimer(opened.spec.Name, schedule, mode)
	return &appCron{InputBinding: opened.input, timer: timer, hooks: b.o.Hooks}, err
}

// KeepsUnreadEvents implements Durable.
func (*appCron) KeepsUnreadEvents() {}

// Read implements contrib.InputBinding. The handler's context ends when the scheduler may give the tick to another replica.
func (c *appCron) Read(ctx context.Context, handler contrib.Handler) error {
	c.idle.Store(false)
	c.timer.Read(ctx, func(ctx context.Context, planned time.Time) error {
		event := cronEvent(testhooks.Now(c.hooks))
		if !planned.IsZero() {
			event.Metadata["scheduledTimeUTC"] = planned.Format(time.RFC3339Nano)
		}
		_, err := handler(ctx, event)
		return err
	})
	return nil
}

// isStarting reports whether the scheduler may not know the binding's next tick yet.
func (c *appCron) isStarting() bool { return !c.timer.Registered() && !c.idle.Load() }

// mayReadCron reports whether a binding needs its job. One that has a mistake, is not open or lacks a handler keeps it.
func (b *Block) mayReadCron(name string) bool {
	if !b.bindings.Declared(name) { // Get would record a failed call of the app.
		return slices.ContainsFunc(b.bindings.Ignored(), func(c resource.IgnoredComponent) bool { return c.MayBe(name) })
	}
	open, err := b.bindings.Get(name)
	if err != nil {
		return true
	}
	defer open.Release()
	c, ok := open.Component.input.(*appCron)
	return ok && !c.timer.IsOff()
}
