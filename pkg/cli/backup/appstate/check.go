package appstate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// check finds all that would stop the import, and changes none of the app's data.
func (im *importer) check(ctx context.Context) error {
	if err := im.listTargets(ctx); err != nil {
		return err
	}
	for _, t := range im.targets {
		if !im.changes(t) {
			continue
		}
		if err := im.checkNamespace(t); err != nil {
			return err
		}
	}
	if im.o.Replace {
		if err := im.separateTables(ctx); err != nil {
			return err
		}
	}
	found, err := im.checkRows(ctx)
	if err != nil {
		return err
	}
	skipsOnlyActors := im.skippedRows > 0 && im.skip.size() == 0 // The import then deletes no actor either.
	if im.o.Replace && im.skippedRows == im.result.Rows() && !skipsOnlyActors && im.targetHasRows() {
		return errors.New("the import has no values, actors or workflows to write, so --replace would only delete: check the file and the encryption keys")
	}
	if err := im.checkConflicts(ctx, found); err != nil {
		return err
	}
	im.result.Imported, im.result.Overwritten = found.Missing+found.Different, found.Different
	im.result.Existing, im.result.Expired = found.Equal, found.Expired
	leftovers, err := im.leftovers(ctx, "Looking for", stateapi.CountLeftovers)
	if err != nil {
		return err
	}
	if err := im.checkOwnership(); err != nil {
		return err
	}
	if err := im.checkScheduler(ctx); err != nil {
		return err
	}
	found.Add(leftovers)
	return im.announce(ctx, found)
}

// checkRows fails if the target refuses a row that is not skipped.
func (im *importer) checkRows(ctx context.Context) (stateapi.RowsResult, error) {
	for _, unit := range im.o.Skip {
		im.skip.add("", unit)
	}
	found, err := im.checkPass(ctx)
	skippable := found.Refused <= maxSkipped && slices.ContainsFunc(im.targets, func(t *target) bool { return len(t.refused) > 0 })
	if err == nil && skippable && im.o.SkipRefused {
		im.Warn("Skipping rows, because %v", refusal(found))
		for _, t := range im.targets {
			for _, unit := range t.refused {
				im.skip.add(t.Name, string(unit))
			}
		}
		found, err = im.checkPass(ctx) // The first pass has accepted the other rows of these actors.
	}
	switch {
	case err != nil:
		return found, err
	case found.Refused > 0 && im.o.SkipRefused:
		return found, fmt.Errorf("%w. --skip-refused needs a current sidecar, and skips only rows of the export, at most %d", refusal(found), maxSkipped)
	case found.Refused > 0 && skippable:
		return found, fmt.Errorf("%w. --skip-refused imports the rest, without these rows and their actors or workflows", refusal(found))
	case found.Refused > 0:
		return found, refusal(found)
	}
	im.result.SkippedKeys, err = im.skip.units(&im.file.summary, im.o.Skip)
	return found, err
}

func (im *importer) checkPass(ctx context.Context) (stateapi.RowsResult, error) {
	if err := im.resetKeys(); err != nil {
		return stateapi.RowsResult{}, err
	}
	return im.send(ctx, pass{"Checking", stateapi.CheckRows, stateapi.CompareEntriesPath})
}

// checkConflicts fails if the import would undo what has happened in the target, and no option allows that.
func (im *importer) checkConflicts(ctx context.Context, found stateapi.RowsResult) error {
	switch {
	case found.Different > 0 && !im.overwrites():
		return fmt.Errorf("the target has other content for %s. --replace makes the target equal to the export, and --overwrite replaces only that content. "+
			"The app may then repeat work that it has done since the export", examples(found.DifferentKeys, found.Different, ", "))
	case found.DifferentShared > 0 && !im.o.Overwrite:
		return fmt.Errorf("the target has other content for %s under a key prefix that other apps may share: add --overwrite to replace that too",
			quantity.Count(found.DifferentShared, "value"))
	case found.Missing == 0 || im.overwrites() || !im.movesWork():
		return nil
	}
	// A job that has fired and a workflow that was purged leave nothing behind that could differ.
	var status stateapi.ImportStatus
	if err := im.post(ctx, stateapi.ImportStatusPath, nil, &status); err != nil || status.Finished.IsZero() {
		return err
	}
	return fmt.Errorf("an import into this target finished at %s, so the app may have completed or deleted what the target lacks: %s. "+
		"--replace or --overwrite imports that anyway, and the app may then repeat work",
		status.Finished.UTC().Format(time.RFC3339), examples(found.MissingKeys, found.Missing, ", "))
}

// announce says what happens to the target's own data, and asks before a replacement destroys some.
func (im *importer) announce(ctx context.Context, found stateapi.RowsResult) error {
	im.result.Kept = found.SharedLeftovers
	if found.SharedLeftovers > 0 {
		im.Warn("The target keeps %s that the export lacks, under a key prefix that other apps may share", quantity.Count(found.SharedLeftovers, "value"))
	}
	if !im.o.Replace {
		im.result.Kept += found.Leftovers
		if found.Leftovers > 0 {
			im.Warn("Only the target has %s. The app will find that data and run that work, unless you import with --replace", describeLeftovers(found))
		}
		return nil
	}
	im.result.Deleted = found.Leftovers
	var losses []string
	if found.Leftovers > 0 {
		losses = append(losses, "delete "+describeLeftovers(found))
	}
	if found.Different > 0 {
		losses = append(losses, "overwrite "+examples(found.DifferentKeys, found.Different, ", "))
	}
	if len(losses) == 0 {
		return nil
	}
	for _, t := range im.targets {
		if t.source.TableID != "" && t.source.TableID != t.TableID {
			im.Warn("The store %s (%s) is not the table that was exported. That is right if the former one is lost, or the app moves. "+
				"Otherwise, check that you have named the right app and resources", t.Name, t.Type)
		}
	}
	loss := strings.Join(losses, ", and ") + ", to return to " + im.result.Exported.Format(time.RFC3339)
	if im.o.DryRun {
		im.Warn("The import would %s", loss)
		return nil
	}
	return im.o.Confirm(ctx, loss)
}

func describeLeftovers(found stateapi.RowsResult) string {
	var counts []string
	if found.LeftoverValues > 0 {
		counts = append(counts, quantity.Count(found.LeftoverValues, "value"))
	}
	if found.LeftoverWorkflows > 0 {
		counts = append(counts, quantity.Count(found.LeftoverWorkflows, "workflow"))
	}
	if rest := found.Leftovers - found.LeftoverValues; rest > 0 {
		counts = append(counts, quantity.Count(rest, "row")+" of actors, workflows and the scheduler")
	}
	return fmt.Sprintf("%s (such as %s)", strings.Join(counts, ", "), strings.Join(found.LeftoverKeys, ", "))
}
