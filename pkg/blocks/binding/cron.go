package binding

import (
	"context"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"
	"github.com/dapr/kit/cron"

	"github.com/hyperdapr/dapr/pkg/blocks/binding/cronjob"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const cronType = "bindings.cron"

// replaceCron replaces the input of a cron binding. The library's driver has checked the schedule, but would
// miscalculate it on days without a midnight.
func (b *Block) replaceCron(opened *binding) error {
	if b.o.App == nil || opened.input == nil || opened.spec.Type != cronType {
		return nil
	}
	text, _ := opened.spec.Property("schedule")
	schedule, err := parseCron(text)
	if err != nil {
		return err
	}
	mode, err := cronjob.ModeOf(opened.spec.Metadata)
	switch {
	case err != nil:
	case mode.OncePerApp:
		opened.input, err = b.newAppCron(opened, text, mode)
	case b.o.Hooks != nil:
		opened.input = &testCron{InputBinding: opened.input, hooks: b.o.Hooks, schedule: schedule}
	default:
		opened.input = wallCron{opened.input, schedule}
	}
	return err
}

func parseCron(text string) (cron.Schedule, error) {
	schedule, err := cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor).Parse(text)
	if spec, ok := schedule.(*cron.SpecSchedule); ok {
		return zonedSchedule(*spec), err
	}
	return schedule, err
}

type zonedSchedule cron.SpecSchedule

// Next implements cron.Schedule.
func (s zonedSchedule) Next(previous time.Time) time.Time {
	if s.Location == time.Local { // to the library, this means that the schedule names no zone
		s.Location = previous.Location()
	}
	return schedule.NextInZone(cron.SpecSchedule(s), previous).In(previous.Location())
}

// wallCron makes the events of a cron binding by the system's clock.
type wallCron struct {
	contrib.InputBinding
	schedule cron.Schedule
}

// Read implements contrib.InputBinding.
func (c wallCron) Read(ctx context.Context, handler contrib.Handler) error {
	runner := cron.New()
	runner.Schedule(c.schedule, cron.FuncJob(func() {
		fireCron(ctx, handler, time.Now())
	}))
	runner.Start()
	context.AfterFunc(ctx, func() { runner.Stop() })
	return nil
}

// fireCron makes one attempt, because a timer cannot deliver an event again.
func fireCron(ctx context.Context, handler contrib.Handler, now time.Time) {
	if _, err := handler(ctx, cronEvent(now)); err != nil {
		events.ReportDrop(ctx, err)
	}
}

func cronEvent(now time.Time) *contrib.ReadResponse {
	return &contrib.ReadResponse{Metadata: map[string]string{"timeZone": time.Local.String(), "readTimeUTC": now.UTC().String()}}
}
