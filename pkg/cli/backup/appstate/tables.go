package appstate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// Many connection strings lead to one table, and one string to different tables. So tables are compared by their IDs.

// identify gives a table an ID unless it has one.
func (s *session) identify(ctx context.Context, store *stateapi.Store) error {
	if store.TableID != "" || !store.Restores {
		return nil
	}
	return s.post(ctx, stateapi.RowsPath(store.Name, stateapi.Identify), nil, &store.Table)
}

// recordTables adds the IDs of the exported tables to a summary. An empty export is probably that of a wrong database,
// which it must not change. An export also works without the permission to write.
func (s *session) recordTables(ctx context.Context, export *Summary) {
	if export.Rows() == 0 {
		return
	}
	for i := range export.Stores {
		store, err := s.store(export.Stores[i].Name)
		if err == nil {
			err = s.identify(ctx, &store)
		}
		if err != nil {
			s.Warn("The table of %s has no ID, by which an import would recognize it: %v", store.Name, err)
		}
		export.Stores[i].TableID = store.TableID
	}
}

// sharesValues reports whether two components may have the same values. Tables without an ID could be one.
func sharesValues(a, b stateapi.Store) bool {
	return a.TableID == b.TableID && a.Prefix == b.Prefix
}

// isRehearsal reports whether checkNamespace keeps the import away from all tables of the exported app.
func (o *ImportOptions) isRehearsal(export *Summary) bool {
	identified := !slices.ContainsFunc(export.Stores, func(s StoreSummary) bool { return s.TableID == "" })
	return export.Namespace != o.Namespace && identified && !o.AllowOtherNamespace
}

// checkNamespace refuses a table that the app uses in another namespace, because the keys of values and actors have none.
func (im *importer) checkNamespace(t *target) error {
	export := &im.file.summary
	moves := export.Namespace != im.Namespace
	ofOther := t.TableID != "" && t.TableNamespace != im.Namespace
	exported := t.TableID != "" && slices.ContainsFunc(export.Stores, func(s StoreSummary) bool { return s.TableID == t.TableID })
	// An older export has no IDs, and an app that runs may have changed its store since the export.
	undecidable := t.TableID == "" && t.listing != nil && (t.source.TableID == "" || im.sourceRuns.Load())
	var problem string
	switch {
	case t.TableError != "" && (!moves || im.o.AllowOtherNamespace):
		return im.refuseUnmarked(t, t.TableError)
	case t.TableError != "":
		return fmt.Errorf("read the ID of the table of %s: %s", t.Name, t.TableError)
	case im.o.AllowOtherNamespace:
		return nil
	case moves && !t.Restores && t.source.TableID != "":
		return fmt.Errorf("the sidecar is too old to tell whether the store %s is the exported table: upgrade it, or add --allow-other-namespace", t.Name)
	case moves && exported:
		problem = "is the table that was exported in the namespace " + export.Namespace
	case ofOther && (moves || im.o.Replace):
		problem = "is a table that the app uses in the namespace " + t.TableNamespace
	case moves && undecidable:
		problem = "has rows of the app, and may be its table in the namespace " + export.Namespace
	default:
		return nil
	}
	return fmt.Errorf("the store %s %s, so the import would change that app's data: give the component another database or table. "+
		"If the app has left that namespace, or the table is a copy, add --allow-other-namespace", t.Name, problem)
}

// checkOwnership refuses to change rows that may belong to the same app ID in another namespace.
func (im *importer) checkOwnership() error {
	const problem = "the import would change rows of the store %s whose keys name no namespace, as those of actors, and "
	for _, t := range im.targets {
		switch {
		case !t.changesUnscoped || im.o.AllowOtherNamespace:
		case len(t.otherNamespaces) > 0:
			return fmt.Errorf(problem+"the app has also used its table in the namespace %s. --skip-actors leaves all actors as they are. "+
				"If no other namespace needs these rows, add --allow-other-namespace", t.Name, strings.Join(t.otherNamespaces, " and "))
		case t.Prefix == im.Namespace+"."+im.AppID+"||":
			return fmt.Errorf(problem+"its keyPrefix lets namespaces share the table. No other namespace was found, but older sidecars leave no note of theirs. "+
				"If the app uses this table only in %s, add --allow-other-namespace. Otherwise, --skip-actors leaves all actors as they are", t.Name, im.Namespace)
		}
	}
	return nil
}

// checkReplace returns an error if the import could not tell what to delete.
func (im *importer) checkReplace() error {
	switch {
	case im.result.Rows() == 0 && !im.movesWork():
		return errors.New("the export is empty, so --replace would only delete: check that this is the right file")
	case !im.restores():
		return errors.New("the app's sidecar is too old for --replace: upgrade it")
	}
	for _, t := range im.targets {
		if !t.Lists {
			return fmt.Errorf("the store %s (%s) cannot list its keys, which --replace needs: empty it with its own tools, and import without the flag", t.Name, t.Type)
		}
	}
	return nil
}

// separateTables gives IDs to the tables that could be mistaken for one another. It refuses to replace a component whose
// values also belong to one that is not imported.
func (im *importer) separateTables(ctx context.Context) error {
	for _, t := range im.targets {
		suspect := func(s stateapi.Store) bool { return s.Name != t.Name && !s.Volatile && sharesValues(s, t.Store) }
		if im.o.DryRun || t.listing == nil || !slices.ContainsFunc(im.stores, suspect) {
			continue
		}
		if err := im.identify(ctx, &t.Store); err != nil {
			return err
		}
		if err := im.describeStores(ctx); err != nil {
			return err
		}
	}
	for _, store := range im.stores {
		if t := im.target(store.Name); t != nil {
			t.Table = store.Table
		}
	}
	for _, store := range im.stores {
		i := slices.IndexFunc(im.targets, func(t *target) bool { return t.TableID != "" && sharesValues(store, t.Store) })
		if i >= 0 && im.target(store.Name) == nil {
			return fmt.Errorf("the stores %s and %s have one table and key prefix, so --replace would delete the values of both: import both", im.targets[i].Name, store.Name)
		}
	}
	return nil
}

// onTables executes stateapi.Mark or Unmark for each table that the import changes.
func (im *importer) onTables(ctx context.Context, operation string) error {
	for _, t := range im.targets {
		if !t.Restores || t.TableError != "" || !im.changes(t) {
			continue
		}
		err := im.post(ctx, stateapi.RowsPath(t.Name, operation), nil, nil)
		if err != nil && operation == stateapi.Mark && ctx.Err() == nil {
			err = im.refuseUnmarked(t, err.Error())
		}
		if err != nil {
			return fmt.Errorf("store %s: %w", t.Name, err)
		}
	}
	return nil
}

func (im *importer) refuseUnmarked(t *target, why string) error {
	return im.refuse("the store "+t.Name+" cannot get the mark of an unfinished import ("+why+")", "check the store and its permissions")
}
