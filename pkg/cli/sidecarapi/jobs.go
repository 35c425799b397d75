package sidecarapi

import (
	"context"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Job is a job of an app as it was registered, without its data. What it does not have is nil.
type Job struct {
	Name                   string
	Schedule, DueTime, TTL *string
	Repeats                *uint32
	StartWorkflow          *schedulerapi.StartWorkflow
}

// Jobs returns the jobs of the sidecar's app.
func (c Client) Jobs(ctx context.Context) ([]Job, error) {
	var response struct{ Jobs []Job }
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1.0/jobs", group: "jobs"}, &response)
	return response.Jobs, err
}

// DeleteJob deletes a job of the sidecar's app. It succeeds if there is none.
func (c Client) DeleteJob(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: "/v1.0/jobs" + segments(name), group: "jobs"}, nil)
	return err
}

// DeleteReminder deletes a reminder of an actor whose type the app hosts. It succeeds if there is none.
func (c Client) DeleteReminder(ctx context.Context, actorType, id, name string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: "/v1.0/actors" + segments(actorType, id, "reminders", name), group: "actors"}, nil)
	return err
}
