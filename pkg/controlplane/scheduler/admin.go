package scheduler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Admin returns the calls that reach the jobs of all apps. Options.Authorize does not apply to them.
func (s *Scheduler) Admin() schedulerapi.Admin { return admin{s} }

// DeleteNamespace deletes all jobs and reminders of a namespace.
func (s *Scheduler) DeleteNamespace(ctx context.Context, namespace string) error {
	e, err := s.serving(ctx)
	if err != nil {
		return err
	}
	if err := e.forgetNotes(ctx, namespace); err != nil {
		return err
	}
	_, err = s.Admin().Delete(ctx, schedulerapi.DeleteRequest{Prefixes: []string{
		schedulerapi.Prefix(schedulerapi.Job, namespace), schedulerapi.Prefix(schedulerapi.Reminder, namespace),
	}})
	return err
}

type admin struct{ scheduler *Scheduler }

func (a admin) List(ctx context.Context, req schedulerapi.ListRequest) (schedulerapi.Page, error) {
	e, err := a.scheduler.serving(ctx)
	if err != nil {
		return schedulerapi.Page{}, err
	}
	limit := min(cmp.Or(max(req.Limit, 0), schedulerapi.MaxPageJobs), schedulerapi.MaxPageJobs)
	var page schedulerapi.Page
	if req.Export && req.After == "" {
		page.SchedulerID = e.dataID(ctx)
	}
	var last string
	size := 0
	for job := range e.scan(req.Prefix, req.After) {
		if len(page.Records) == limit || len(page.Damaged) == schedulerapi.MaxPageJobs || size >= schedulerapi.MaxPageSize {
			page.Next = last
			break
		}
		r, err := job.record()
		if err != nil {
			e.log.Error("A job is left out of a list", "error", err)
			page.Damaged, last = append(page.Damaged, job.key), job.key
			continue
		}
		if req.WithData {
			size += job.size()
		} else {
			r.Job.Data = nil
			r.Attempts += uint32(job.unhandled) // An export leaves them out, because its import would use up retries.
		}
		page.Records, last = append(page.Records, r), job.key
	}
	if req.After == "" {
		page.Damaged = append(page.Damaged, e.unreadableKeys(req.Prefix)...)
	}
	return page, nil
}

// unreadableKeys returns the keys with a prefix whose jobs cannot be decoded, at most one page of them.
func (e *engine) unreadableKeys(prefix string) (keys []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key := range e.unreadable {
		if strings.HasPrefix(key, prefix) && len(keys) < schedulerapi.MaxPageJobs {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (a admin) Get(ctx context.Context, key schedulerapi.Key) (schedulerapi.Record, error) {
	e, err := a.scheduler.serving(ctx)
	if err != nil {
		return schedulerapi.Record{}, err
	}
	r, _, err := e.record(key)
	return r, err
}

func (a admin) Delete(ctx context.Context, req schedulerapi.DeleteRequest) (int, error) {
	e, err := a.scheduler.serving(ctx)
	if err != nil {
		return 0, err
	}
	if slices.Contains(req.Prefixes, "") {
		return 0, status.Error(codes.InvalidArgument, "a prefix is empty, which would delete the jobs of all namespaces")
	}
	keys := make([]string, len(req.Keys))
	for i, key := range req.Keys {
		if err := key.Validate(); err != nil {
			return 0, status.Error(codes.InvalidArgument, err.Error())
		}
		keys[i] = key.String()
	}
	deleted, err := e.deleteKeys(ctx, keys...)
	for i := 0; err == nil && i < len(req.Prefixes); i++ {
		var n int
		n, err = e.deletePrefix(ctx, req.Prefixes[i], nil)
		deleted += n
	}
	return deleted, err
}

func (a admin) Import(ctx context.Context, req schedulerapi.ImportRequest) (schedulerapi.ImportResult, error) {
	var result schedulerapi.ImportResult
	e, err := a.scheduler.serving(ctx)
	if err != nil {
		return result, err
	}
	if len(req.Records) > schedulerapi.MaxPageJobs {
		return result, status.Errorf(codes.InvalidArgument, "one request can import at most %d jobs", schedulerapi.MaxPageJobs)
	}
	var writes []*write
	for _, r := range req.Records {
		job, err := entryOf(r, e.clock.Now())
		if err != nil {
			return schedulerapi.ImportResult{}, status.Errorf(codes.InvalidArgument, "job %q: %v", r.Key, err)
		}
		if job == nil {
			result.Finished++
		} else {
			writes = append(writes, &write{key: job.key, job: job, overwrite: req.Overwrite, imported: true})
		}
	}
	if err := e.commit(ctx, writes...); err != nil {
		return result, err
	}
	for _, w := range writes {
		switch {
		case w.err == nil:
			result.Imported++
		case errors.Is(w.err, errExists):
			result.Existing++
		default:
			err = w.err
		}
	}
	if err != nil {
		return result, err
	}
	if err := e.markRestored(ctx); err != nil {
		return result, err
	}
	return result, e.noteImport(ctx)
}
