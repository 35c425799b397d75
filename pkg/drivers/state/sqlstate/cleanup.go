package sqlstate

import (
	"context"
	"fmt"
	"time"

	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file deletes the expired rows of a SQL state store. The collector of components-contrib does that in one
// statement, which a statement timeout undoes, and not before the sidecar has run for a whole interval.
//
// A pass consists of short steps. One of the sidecars that share a table claims it, and notes its position, so that
// another can go on from there. Two passes at once do no harm.

const (
	// firstDelay is the longest time from the opening of a store to its first look at the notes.
	firstDelay = 30 * time.Second
	// abandonedAfter is how long an unfinished pass may stand still before any sidecar continues it.
	abandonedAfter = time.Minute
	// noteEvery is how often a pass notes its position and renews its claim.
	noteEvery = time.Second
	// clockSlack keeps a server's clock that runs slightly slower from making a sidecar skip a pass.
	clockSlack = 100 * time.Millisecond

	// firstRows is the size of the first step. Only errors make a step smaller.
	firstRows = 250
	// maxRows is below the 5,000 locks at which SQL Server locks the whole table.
	maxRows = 4000
	// stepTime is how long a step should hold its locks.
	stepTime = 250 * time.Millisecond
	// statementTimeout limits each statement.
	statementTimeout = 20 * time.Second
)

// Cleaner cleans one table in the background.
type Cleaner struct {
	table    CleanedTable
	interval time.Duration
	log      logger.Logger
	cancel   context.CancelFunc
	done     chan struct{}
}

// StartCleaner begins to clean the table once in each interval. The worker outlives ctx. It is nil unless the interval is positive.
func StartCleaner(ctx context.Context, log logger.Logger, table CleanedTable, interval time.Duration) *Cleaner {
	if interval <= 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	w := &Cleaner{table: table, interval: interval, log: log, cancel: cancel, done: make(chan struct{})}
	go w.run(ctx)
	return w
}

// Stop ends the worker, which may be nil, and waits for it.
func (w *Cleaner) Stop() {
	if w != nil {
		w.cancel()
		<-w.done
	}
}

func (w *Cleaner) run(ctx context.Context) {
	defer close(w.done)
	pause := min(w.interval, backoff.Jitter(firstDelay))
	for backoff.Sleep(ctx, pause) {
		unfinished, err := w.passIfDue(ctx)
		if err != nil && ctx.Err() == nil {
			w.log.Errorf("Cannot delete the expired rows of the table %s: %v", w.table.Name, err)
		}
		pause = w.dueAfter(unfinished)
	}
}

// dueAfter returns how long a claim lasts.
func (w *Cleaner) dueAfter(unfinished bool) time.Duration {
	if unfinished {
		return min(w.interval, abandonedAfter)
	}
	return w.interval
}

// passIfDue reports whether a pass, of this sidecar or another, remains unfinished.
func (w *Cleaner) passIfDue(ctx context.Context) (unfinished bool, err error) {
	position, unfinished, err := w.table.position(ctx)
	if err != nil {
		return false, fmt.Errorf("read the position of the last cleanup: %w", err)
	}
	claimed, err := w.table.claim(ctx, w.dueAfter(unfinished)-clockSlack)
	if err != nil {
		return false, fmt.Errorf("note the time of the cleanup: %w", err)
	}
	if !claimed {
		return unfinished, nil
	}
	deleted, err := w.pass(ctx, position)
	if deleted > 0 {
		w.log.Infof("Removed %d expired rows", deleted)
	}
	return err != nil, err
}

// pass deletes the expired rows after a position.
func (w *Cleaner) pass(ctx context.Context, position string) (deleted int64, _ error) {
	var noted time.Time
	for rows := firstRows; ; {
		start := time.Now()
		result, err := w.table.step(ctx, position, rows)
		took := time.Since(start)
		switch {
		case err == nil && result.last:
			return deleted + result.deleted, w.table.finish(ctx)
		case err == nil:
			deleted += result.deleted
			position = result.next
			rows = resize(rows, took)
		case rows == 1:
			return deleted, err
		default: // servers and poolers have many errors for a statement that is too large
			rows = max(rows/4, 1)
		}
		if time.Since(noted) >= noteEvery {
			if err := w.table.note(ctx, position); err != nil {
				return deleted, fmt.Errorf("note the position of the cleanup: %w", err)
			}
			noted = time.Now()
		}
		// The pause lets other writers have the locks, of which SQLite has only one.
		if !backoff.Sleep(ctx, min(took, stepTime)) {
			return deleted, ctx.Err()
		}
	}
}

// resize returns the size of the step after a successful one. A small step is slow because the server is far away.
func resize(rows int, took time.Duration) int {
	if took > stepTime && rows >= firstRows {
		return max(rows/2, firstRows)
	}
	return min(rows+rows/4+1, maxRows)
}
