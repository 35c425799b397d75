package backup

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// attemptTimeout is the time limit of one attempt.
const attemptTimeout = 30 * time.Minute

// A source is the scheduler, for one attempt. Its calls block until the context ends at most.
type source interface {
	schedulerapi.Admin
	io.Closer
	// Created returns when the scheduler's data was created or recovered, or zero if that is not known.
	Created(ctx context.Context) (time.Time, error)
}

type metrics struct {
	due, succeeded prometheus.Gauge // seconds since 1970
	failures       prometheus.Counter
}

func newMetrics(r prometheus.Registerer) metrics {
	const prefix = "dapr_scheduler_backup_"
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: prefix + name, Help: help})
	}
	m := metrics{
		due:       gauge("due_timestamp", "When the next backup is due, in seconds since 1970. It stays in the past while backups fail."),
		succeeded: gauge("success_timestamp", "When the newest backup was made, in seconds since 1970, or 0."),
		failures:  prometheus.NewCounter(prometheus.CounterOpts{Name: prefix + "failures_total", Help: "Attempts that failed."}),
	}
	r.MustRegister(m.due, m.succeeded, m.failures)
	return m
}

// A runner makes the backups.
type runner struct {
	dir     dir
	times   schedule.Schedule
	keep    int
	connect func() (source, error)
	log     *slog.Logger
	metrics metrics

	due time.Time
}

// prepare plans the first backup from the newest file, so that restarts neither add nor skip backups.
func (r *runner) prepare() error {
	if err := r.dir.prepare(); err != nil {
		return err
	}
	files, err := r.dir.list()
	if err != nil {
		return err
	}
	if len(files) == 0 {
		r.plan(time.Now())
	} else {
		r.planAfter(files[0])
	}
	return nil
}

func (r *runner) plan(due time.Time) {
	r.due = due
	r.metrics.due.Set(float64(due.Unix()))
}

func (r *runner) planAfter(newest file) {
	r.metrics.succeeded.Set(float64(newest.made.Unix()))
	next, _ := r.times.Next(newest.made) // validate has refused schedules that end
	r.plan(next)
}

// run repeats a failed backup until it succeeds. It returns when ctx ends.
func (r *runner) run(ctx context.Context) {
	pauses := backoff.Doubling{First: time.Second, Longest: 5 * time.Minute}
	for backoff.Sleep(ctx, time.Until(r.due)) {
		err := r.attempt(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			pauses.Reset()
		default:
			r.metrics.failures.Inc()
			r.log.Error("The backup has failed, and is tried again. The earlier backups stay", "error", err)
			backoff.Sleep(ctx, pauses.Next())
		}
	}
}

func (r *runner) attempt(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	scheduler, err := r.connect()
	if err != nil {
		return err
	}
	defer scheduler.Close()

	// This makes room on a full volume, after the user has lowered --keep.
	if err := r.prune(ctx, scheduler); err != nil {
		return err
	}
	made, err := r.dir.add(func(w io.Writer) (int, error) {
		return schedulerapi.WriteExport(ctx, warnOfDamage{scheduler, r.log}, w)
	})
	if err != nil {
		return fmt.Errorf("export the jobs to %s: %w", r.dir, err)
	}
	r.planAfter(made)
	r.log.Info("Made a backup", "name", made.name, "jobs", made.jobs, "next", r.due.UTC().Format(time.RFC3339))
	if err := r.prune(ctx, scheduler); err != nil {
		r.log.Warn("Old backups stay until the next one is made", "error", err)
	}
	return nil
}

func (r *runner) prune(ctx context.Context, scheduler source) error {
	created, err := scheduler.Created(ctx)
	if err != nil {
		return fmt.Errorf("call the scheduler: %w", err)
	}
	return r.dir.prune(r.keep, created)
}

// warnOfDamage logs the jobs that a backup lacks because the scheduler cannot read them.
type warnOfDamage struct {
	schedulerapi.Admin
	log *slog.Logger
}

func (w warnOfDamage) List(ctx context.Context, req schedulerapi.ListRequest) (schedulerapi.Page, error) {
	page, err := w.Admin.List(ctx, req)
	if len(page.Damaged) > 0 {
		w.log.Warn(`Damaged jobs are left out of the backup; "dapr scheduler list" names them`, "jobs", len(page.Damaged))
	}
	return page, err
}
