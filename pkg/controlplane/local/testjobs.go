package local

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// testJobs deletes the jobs and reminders in a reset. It also deletes those that the reset keeps, and adds them again
// afterwards, so that none fires while the stores are emptied.
type testJobs struct {
	local *local

	mu    sync.Mutex
	names []string
	aside map[schedulerapi.Key]schedulerapi.Record
}

func (l *local) handleTestJobs() *testJobs {
	j := &testJobs{local: l, aside: make(map[schedulerapi.Key]schedulerapi.Record)}
	testapi.Handle(l.test, testapi.ListJobsPath, j.list)
	testapi.Handle(l.test, testapi.KeepJobsPath, j.keep)
	testapi.Handle(l.test, testapi.RestoreJobsPath, j.restore)
	return j
}

func (j *testJobs) list(ctx context.Context, _ struct{}) (testapi.JobNames, error) {
	scheduler := j.local.scheduler.Load()
	if scheduler == nil {
		return testapi.JobNames{}, nil
	}
	jobs, reminders := make(map[string]bool), make(map[string]bool)
	for r, err := range schedulerapi.All(ctx, scheduler.Admin(), schedulerapi.ListRequest{}) {
		switch {
		case err != nil:
			return testapi.JobNames{}, err
		case reservedactor.Is(r.Key.ActorType), schedulerapi.IsCron(r.Key.Name):
		case r.Key.ActorType == "":
			jobs[r.Key.Name] = true
		default:
			reminders[r.Key.Name] = true
		}
	}
	return testapi.JobNames{Jobs: slices.Sorted(maps.Keys(jobs)), Reminders: slices.Sorted(maps.Keys(reminders))}, nil
}

func (j *testJobs) keep(_ context.Context, names []string) (struct{}, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.names = names
	return struct{}{}, nil
}

// Drain implements testapi.Drainer.
func (j *testJobs) Drain(ctx context.Context) (int, error) {
	scheduler := j.local.scheduler.Load()
	if scheduler == nil {
		return 0, nil
	}
	if err := scheduler.ForgetStarts(ctx); err != nil {
		return 0, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	var keys []schedulerapi.Key // a prefix would also delete a job that is added after the listing
	for r, err := range schedulerapi.All(ctx, scheduler.Admin(), schedulerapi.ListRequest{WithData: true}) {
		if err != nil {
			return 0, err
		}
		keys = append(keys, r.Key)
		isNamed := slices.Contains(j.names, r.Key.Name) && !reservedactor.Is(r.Key.ActorType)
		if isNamed || schedulerapi.IsCron(r.Key.Name) { // a reset removes no component
			j.aside[r.Key] = r
		}
	}
	return scheduler.Admin().Delete(ctx, schedulerapi.DeleteRequest{Keys: keys})
}

func (j *testJobs) restore(ctx context.Context, _ struct{}) (found []string, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	records := slices.Collect(maps.Values(j.aside))
	found = slices.DeleteFunc(j.names, func(name string) bool {
		return !slices.ContainsFunc(records, func(r schedulerapi.Record) bool { return r.Key.Name == name })
	})
	j.names = nil
	clear(j.aside)
	if scheduler := j.local.scheduler.Load(); scheduler != nil {
		_, err = schedulerapi.ImportAll(ctx, scheduler.Admin(), schedulerapi.ImportRequest{Records: records})
	}
	return found, err
}
