package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const retainedTitle = "workflows under retention"

// retainedJobsGoal limits the jobs in the scheduler, for any number of instances that wait for their purge.
const retainedJobsGoal = 5

// measureRetained adds the rows about the scheduler's jobs for instances that have ended, and are kept for 30 days.
// The baseline is the same app with one such instance.
func (b *bench) measureRetained(ctx context.Context, r *report) error {
	if !b.only.MatchString(retainedTitle) {
		return nil
	}
	config := filepath.Join(b.home, "retained.yaml")
	err := os.WriteFile(config, []byte("apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: retained}\n"+
		"spec: {workflow: {stateRetentionPolicy: {anyTerminal: 720h}}}\n"), 0o600)
	if err != nil {
		return err
	}
	h, err := b.workflowHost(ctx, retainedTitle, redisStore, "--config", config)
	if err != nil {
		return err
	}
	for _, n := range []int{1, b.finished / 10, b.finished} {
		fmt.Fprintf(b.progress, "%s: %d instances\n", retainedTitle, n)
		// A plan without steps ends in its first turn.
		if err := h.startMany(ctx, n-int(h.started.Load()), flows.Plan{}); err != nil {
			return h.sidecar.failed(retainedTitle, err)
		}
		ended, err := h.list(ctx, workflowapi.Query{Statuses: []string{"COMPLETED"}})
		if err != nil {
			return err
		}
		jobs, err := countJobs(ctx, filepath.Join(b.home, h.appID))
		if err != nil {
			return err
		}
		r.workflows = append(r.workflows, []string{
			fmt.Sprintf("%d %s", ended.Total, retainedTitle),
			fmt.Sprintf("%d jobs in the scheduler", jobs),
			fmt.Sprintf("≤ %d: %s", retainedJobsGoal, met(jobs <= retainedJobsGoal)),
		})
	}
	return nil
}

// countJobs returns the number of jobs and reminders in the local service of a directory.
func countJobs(ctx context.Context, dir string) (n int, _ error) {
	conn, err := localservice.Dial(dir, localservice.Scheduler, func(context.Context) error { return errors.New("the local service has ended") })
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	for _, err := range schedulerapi.All(ctx, schedulerapi.NewAdminClient(conn), schedulerapi.ListRequest{}) {
		if err != nil {
			return 0, fmt.Errorf("list the jobs: %w", err)
		}
		n++
	}
	return n, nil
}
