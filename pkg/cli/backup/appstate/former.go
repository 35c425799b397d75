package appstate

import (
	"context"
	"fmt"
	"os"

	"github.com/hyperdapr/dapr/pkg/cli/backup/formerbackup"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// keepFormer copies the export at path if this one must not replace it. An export without rows is probably that of a wrong
// store, so it fails if the former one has some.
func (e *exporter) keepFormer(ctx context.Context, path string) error {
	e.summary.describe(e.contents)
	return formerbackup.Keep(path, e.contents, func(in *os.File, contents *formerbackup.Contents) error {
		former := file{data: in}
		if former.verify(ctx, in, new(Progress)) != nil {
			return context.Cause(ctx) // No import accepts a damaged file, but an interrupted read shows nothing.
		}
		if e.summary.Rows() == 0 && former.summary.Rows() > 0 {
			return fmt.Errorf("the stores have no values, actors or workflows of the app %s, but the export in %s has some: "+
				"check the app ID, the namespace, the resources and the working directory. If the app is empty, remove that file or name another", e.AppID, path)
		}
		former.summary.describe(contents)
		return former.eachEntries(ctx, func(_ context.Context, batch stateapi.EntriesBatch) error {
			for i := range batch.Entries {
				contents.AddJob(&batch.Entries[i])
			}
			return nil
		})
	}, e.Warn)
}

// describe adds everything except the jobs to contents.
func (s Summary) describe(contents *formerbackup.Contents) {
	contents.IDs["app"] = s.Namespace + "/" + s.AppID
	contents.IDs[formerbackup.Scheduler] = s.SchedulerID
	for _, store := range s.Stores {
		contents.IDs["table of the store "+store.Name] = store.TableID
		contents.Counts["rows of the store "+store.Name] = store.rows()
	}
}
