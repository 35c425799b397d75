package backup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// Scheduler makes one of the calls of backupapi.SchedulerMethods, and decodes its result into response, unless that is nil.
// It returns errNoScheduler in a cluster without one.
type Scheduler func(ctx context.Context, method schedulerapi.Method, call, response any) error

var errNoScheduler = errors.New("the control plane has no scheduler")

func (p *Project) owner(appID string) stateapi.Owner {
	return stateapi.Owner{ScopedApp: schedulerapi.ScopedApp{Namespace: p.Namespace, AppID: appID}}
}

// jobCapture is a capture in the scheduler, as backupapi.BeginCapture describes it.
type jobCapture struct {
	*Project
	call backupapi.CaptureCall
	// isEmpty says that there is no scheduler.
	isEmpty bool
}

func newJobCapture(p *Project) *jobCapture {
	return &jobCapture{Project: p, call: backupapi.CaptureCall{ID: rand.Text(), ListCall: stateapi.ListCall{Owner: p.owner("")}}}
}

func (c *jobCapture) begin(ctx context.Context) error {
	err := c.Scheduler(ctx, backupapi.BeginCapture, c.call, nil)
	c.isEmpty = errors.Is(err, errNoScheduler)
	if err != nil && !c.isEmpty {
		return fmt.Errorf("read the jobs and reminders: %w", err)
	}
	return nil
}

func (c *jobCapture) end(ctx context.Context) error {
	if c.isEmpty {
		return nil
	}
	return c.Scheduler(ctx, backupapi.EndCapture, c.call, nil)
}

func (c *jobCapture) save(ctx context.Context, w *backupapi.Writer) error {
	if c.isEmpty {
		return nil
	}
	for _, appID := range c.Apps {
		part, err := w.Add(backupapi.JobsPart(appID))
		if err != nil {
			return err
		}
		call := c.call
		call.AppID = appID
		for more := true; more; more = call.After != "" {
			var page stateapi.EntriesPage
			if err := c.Scheduler(ctx, backupapi.ListCapture, call, &page); err != nil {
				return err
			}
			if err := json.NewEncoder(part).Encode(stateapi.EntriesBatch{Entries: page.Entries}); err != nil {
				return err
			}
			w.Jobs += len(page.Entries)
			for _, warning := range page.Warnings {
				w.Warnings = append(w.Warnings, "In the scheduler, "+warning)
			}
			call.After = page.Next
		}
	}
	return nil
}

// restoreJobs deletes the entries from after the backup, which belong to state that is gone. For example, the reminder of a
// later order would find no order, or one that has got its ID again. It deletes those of all apps first, because an
// actor type may have moved to another app since.
func (p *Project) restoreJobs(ctx context.Context, f *backupapi.File, target backupapi.Target) error {
	saved := slices.DeleteFunc(slices.Clone(p.Apps), func(appID string) bool { return !f.Has(backupapi.JobsPart(appID)) })
	for _, appID := range saved {
		if slices.Contains(target.KeepsJobs, appID) {
			continue
		}
		if err := p.deleteJobs(ctx, appID); err != nil {
			return fmt.Errorf("delete the jobs and reminders of %s: %w", appID, err)
		}
	}
	for _, appID := range saved {
		if err := p.addJobs(ctx, f, appID); err != nil {
			return fmt.Errorf("restore the jobs and reminders of %s: %w", appID, err)
		}
	}
	return nil
}

// addJobs stores the entries that the scheduler lacks.
func (p *Project) addJobs(ctx context.Context, f *backupapi.File, appID string) error {
	err := f.Read(backupapi.JobsPart(appID), func(batches io.Reader) error {
		for in := json.NewDecoder(batches); ; {
			call := stateapi.PutCall{Owner: p.owner(appID)}
			if err := in.Decode(&call.EntriesBatch); err != nil {
				return err
			}
			if err := p.Scheduler(ctx, schedulerapi.EntriesPut, call, nil); err != nil {
				return err
			}
		}
	})
	if err != io.EOF { //nolint:errorlint // only the decoder returns it bare, and a lost connection wraps it
		return err
	}
	// This makes the app's sidecars resume its workflows, and accept a scheduler that is not the one of the backup.
	return p.Scheduler(ctx, schedulerapi.EntriesBind, stateapi.BindCall{Owner: p.owner(appID), Imported: true}, nil)
}

func (p *Project) deleteJobs(ctx context.Context, appID string) error {
	list := stateapi.ListCall{Owner: p.owner(appID)}
	for more := true; more; more = list.After != "" {
		var page stateapi.EntriesPage
		if err := p.Scheduler(ctx, schedulerapi.EntriesList, list, &page); err != nil {
			return err
		}
		call := stateapi.DeleteCall{Owner: list.Owner}
		for i := range page.Entries {
			call.Keys = append(call.Keys, page.Entries[i].Key)
		}
		if err := p.Scheduler(ctx, schedulerapi.EntriesDelete, call, nil); err != nil {
			return err
		}
		list.After = page.Next
	}
	return nil
}
