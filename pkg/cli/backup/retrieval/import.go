package retrieval

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

// maxTriedSettings is the most settings of which an import tries every combination.
const maxTriedSettings = 8

// differs is the reason for not importing an item that the target has with other content.
const differs = "it exists with other content; --overwrite replaces it"

type importer struct {
	store     stores.Store
	from      *Reader
	overwrite bool
	progress  *Progress

	// collection receives the items. It is "" while they belong to one that was rejected.
	collection string
	batch      batch
}

// Import writes an export to a store. It creates the indexes or collections that are missing, and deletes nothing.
// Without overwrite, it leaves existing items as they are, and rejects those that differ. So it can be repeated.
//
// It continues after a rejected item, which is no error: progress names and counts those.
func Import(ctx context.Context, store stores.Store, from *Reader, overwrite bool, progress *Progress) error {
	im := &importer{store: store, from: from, overwrite: overwrite, progress: progress, batch: newBatch()}
	progress.add(Counts{Expected: from.expected})
	for {
		e, err := from.next()
		switch {
		case errors.Is(err, io.EOF):
			return im.flush(ctx)
		case err != nil:
		case e.Collection != nil:
			err = im.begin(ctx, *e.Collection)
		case e.Item != nil:
			err = im.addItem(ctx, *e.Item, e.length)
		default:
			err = im.file(ctx, *e.File)
		}
		if err != nil {
			return err
		}
	}
}

func (im *importer) reject(id string, reason any) {
	words := im.store.Kind.Words()
	im.progress.add(Counts{Rejected: 1})
	if line, found := im.batch.lines[id]; found {
		im.progress.Warn("Not imported: line %d: %s %.600q: %v", line, words.Item, id, reason)
		return
	}
	if im.store.Kind == stores.Binary {
		im.progress.Warn("Not imported: %s %q: %v", words.Item, id, reason)
		return
	}
	im.progress.Warn("Not imported: %s %q of the %s %q: %v", words.Item, id, words.Collection, im.collection, reason)
}

// begin makes sure that the target has the collection, or rejects that.
func (im *importer) begin(ctx context.Context, c collection) error {
	if err := im.flush(ctx); err != nil {
		return err
	}
	im.collection = c.Name
	noun := im.store.Kind.Words().Collection
	existing, err := im.store.Describe(ctx, c.Name)
	if stores.IsNotFound(err) {
		if err = im.create(ctx, c); err == nil {
			return nil
		}
		if stores.IsExisting(err) { // the app has just created it
			existing, err = im.store.Describe(ctx, c.Name)
		}
	}
	switch {
	case stores.IsInvalid(err):
	case err != nil:
		return fmt.Errorf("%s %q: %w", noun, c.Name, err)
	case existing.Dimensions != c.Dimensions || existing.Metric != c.Metric:
		err = fmt.Errorf("it exists with %d dimensions and %s, but the export has %d and %s; delete it first", existing.Dimensions, existing.Metric, c.Dimensions, c.Metric)
	default:
		for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
			if has := existing.Properties[name]; has != c.Settings[name] {
				im.progress.Warn("The %s %q exists, and keeps its setting %s: it is %q, and %q in the export", noun, c.Name, name, has, c.Settings[name])
			}
		}
		return nil
	}
	im.collection = ""
	im.progress.add(Counts{RejectedCollections: 1})
	im.progress.Warn("Not imported: the %s %q with all its %ss: %v", noun, c.Name, im.store.Kind.Words().Item, err)
	return nil
}

// create creates a collection with as many of its settings as the store accepts. The API does not say which those are.
func (im *importer) create(ctx context.Context, c collection) (err error) {
	names := slices.Sorted(maps.Keys(c.Settings))
	for _, tried := range subsets(names) {
		settings := make(map[string]string)
		for _, name := range tried {
			settings[name] = c.Settings[name]
		}
		err = im.store.Create(ctx, stores.Collection{Name: c.Name, Dimensions: c.Dimensions, Metric: c.Metric, Properties: settings})
		if !stores.IsInvalid(err) {
			break
		}
	}
	if err != nil || len(names) == 0 {
		return err
	}
	created, err := im.store.Describe(ctx, c.Name) // a store may also ignore a setting
	for _, name := range names {
		if err == nil && created.Properties[name] == "" && c.Settings[name] != "" {
			im.progress.Warn("The %s %q was created without the setting %s=%q, which this store does not accept", im.store.Kind.Words().Collection, c.Name, name, c.Settings[name])
		}
	}
	return err
}

// subsets returns the subsets of names, from all names to none.
func subsets(names []string) (all [][]string) {
	if len(names) > maxTriedSettings {
		return [][]string{names, nil}
	}
	for mask := range uint(1) << len(names) {
		var subset []string
		for i, name := range names {
			if mask&(1<<i) != 0 {
				subset = append(subset, name)
			}
		}
		all = append(all, subset)
	}
	slices.SortStableFunc(all, func(a, b []string) int { return len(b) - len(a) })
	return all
}
