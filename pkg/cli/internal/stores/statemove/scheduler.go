package statemove

import (
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
)

// This file compares the scheduler of a transfer with the one that has had the app's reminders and jobs.

const whereTheAppRuns = "where the app runs, with its user, namespace and --scheduler-host-address"

// matchScheduler compares the scheduler with the one that the actor store remembers or, without one, with fallback.
func (s *session) matchScheduler(ctx context.Context, fallback statetransfer.Origin) (match statetransfer.SchedulerMatch, _ error) {
	err := s.postJSON(ctx, statetransfer.MatchSchedulerPath, fallback, &match)
	if errors.Is(err, sidecarapi.ErrNoRoute) {
		return match, nil
	}
	return match, err
}

// checkScheduler follows the last read of the entries, so that it also notices a loss during that read.
func (e *exporter) checkScheduler(ctx context.Context) error {
	if e.summary.Scheduler == nil {
		return nil
	}
	match, err := e.matchScheduler(ctx, statetransfer.Origin{})
	e.relation = match.Relation
	e.summary.Origin = match.Origin
	switch {
	case err != nil:
		return err
	case e.relation.LacksEntries():
		return e.refuse("the app's actor store remembers another scheduler, or one with other data, so the export may lack reminders and jobs",
			"export "+whereTheAppRuns+`. After a loss, follow the advice of "dapr doctor" first`)
	case e.relation == statetransfer.RestoredScheduler:
		e.note("The app has not run with this scheduler yet, so the export has only the reminders and jobs that were imported into it")
	}
	return nil
}

// keepFormerEntries returns an error if the export may lack entries that the one at path has. Force does not override it.
func (e *exporter) keepFormerEntries(ctx context.Context, path string) error {
	if e.hasOwnScheduler() && e.summary.Origin.LostWrites.IsZero() || !hasFrame(path, entriesFrame) {
		return nil
	}
	former := readSummary(ctx, path)
	if former.AppID != e.AppID || former.Scheduler.irreplaceable() == 0 {
		return context.Cause(ctx) // An interrupted read proves nothing.
	}
	if e.summary.Origin.LostWrites.After(former.Origin.LostWrites) {
		return fmt.Errorf("the scheduler's database has lost writes since the export in %s, so it stays: "+
			`name another file, or follow the advice of "dapr doctor" first`, path)
	}
	if lacks, err := e.mayLackEntriesOf(ctx, &former); err != nil || !lacks {
		return err
	}
	return fmt.Errorf("the export in %s has reminders, jobs or delayed events that this one may lack, so it stays: "+
		"name another file, or export the actor store %s", path, whereTheAppRuns)
}

func (e *exporter) hasOwnScheduler() bool {
	return e.relation == statetransfer.SameScheduler && !e.unknownStore
}

func (e *exporter) mayLackEntriesOf(ctx context.Context, former *Summary) (bool, error) {
	if e.hasOwnScheduler() {
		return false, nil
	}
	if e.summary.Scheduler == nil || e.relation != statetransfer.NotCompared {
		return true, nil
	}
	match, err := e.matchScheduler(ctx, former.Origin)
	if match.Relation == statetransfer.NotCompared { // The file or a program is of an older release.
		return former.Scheduler.Reminders > 0 && e.summary.Scheduler.irreplaceable() == 0, err
	}
	return match.Relation.LacksEntries(), err
}

// checkScheduler only warns, because a recovery from a disaster has another scheduler too.
func (im *importer) checkScheduler(ctx context.Context) error {
	if !im.movesWork() {
		return nil
	}
	match, err := im.matchScheduler(ctx, statetransfer.Origin{})
	im.result.OtherScheduler = match.Relation.IsAnother()
	if im.result.OtherScheduler {
		im.Warn("The app's actor store remembers another scheduler than the one that gets the reminders and jobs. "+
			"That is right if the former one is lost, or the app moves. Otherwise, import %s", whereTheAppRuns)
	}
	return err
}
