package appstate

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// This file compares the scheduler of a transfer with the one that has had the app's reminders and jobs.

const whereTheAppRuns = "where the app runs, with its user, namespace and --scheduler-host-address"

// matchScheduler compares the scheduler with the one that the actor store remembers or, without one, with fallback.
func (s *session) matchScheduler(ctx context.Context, fallback stateapi.Origin) (match stateapi.SchedulerMatch, _ error) {
	err := s.postJSON(ctx, stateapi.MatchSchedulerPath, fallback, &match)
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
	match, err := e.matchScheduler(ctx, stateapi.Origin{})
	e.relation = match.Relation
	e.summary.Origin = match.Origin
	switch {
	case err != nil:
		return err
	case e.relation.LacksEntries():
		return e.refuse("the app's actor store remembers another scheduler, or one with other data, so the export may lack reminders and jobs",
			"export "+whereTheAppRuns+`. After a loss, follow the advice of "dapr doctor" first`)
	case e.relation == stateapi.RestoredScheduler:
		e.note("The app has not run with this scheduler yet, so the export has only the reminders and jobs that were imported into it")
	}
	return nil
}

// checkScheduler only warns, because a recovery from a disaster has another scheduler too.
func (im *importer) checkScheduler(ctx context.Context) error {
	if !im.movesWork() {
		return nil
	}
	match, err := im.matchScheduler(ctx, im.exportedOrigin())
	im.result.OtherScheduler = match.Relation.IsAnother()
	if im.result.OtherScheduler {
		im.Warn("The app's actor store or the export remembers another scheduler than the one that gets the reminders and jobs. "+
			"That is right if the former one is lost, or the app moves. Otherwise, import %s", whereTheAppRuns)
	}
	return err
}

// exportedOrigin is zero for an export of another namespace, whose entries the target is not expected to have.
func (im *importer) exportedOrigin() stateapi.Origin {
	if export := &im.file.summary; export.Namespace == im.Namespace {
		return export.Origin
	}
	return stateapi.Origin{}
}
