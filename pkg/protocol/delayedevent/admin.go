package delayedevent

import (
	"context"
	"strings"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// ReservedPrefix returns what the keys of the delayed events and of the workflows of a namespace begin with.
func ReservedPrefix(namespace string) string {
	return schedulerapi.Prefix(schedulerapi.Reminder, namespace) + schedulerapi.Escape(reservedactor.NamespacePrefix(namespace))
}

// ReservedTypes returns one key for each actor type that has reminders with ReservedPrefix. It makes one call for each.
func ReservedTypes(ctx context.Context, admin schedulerapi.Admin, namespace string) (keys []schedulerapi.Key, _ error) {
	req := schedulerapi.ListRequest{Prefix: ReservedPrefix(namespace), Limit: 1}
	for {
		page, err := admin.List(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, r := range page.Records {
			keys = append(keys, r.Key)
		}
		if page.Next == "" {
			return keys, nil
		}
		req.After = page.Next
		if len(page.Records) > 0 {
			req.After = AfterType(keys[len(keys)-1])
		}
	}
}

// AfterType returns the After of a list that skips the remaining reminders with the actor type of a key.
func AfterType(key schedulerapi.Key) string {
	// The character after the separator's last one sorts after all keys of the type.
	return strings.TrimSuffix(schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace, key.ActorType), "|") + "}"
}

// ThroughAdmin returns the Store of an app for those who reach the scheduler without a sidecar.
func ThroughAdmin(admin schedulerapi.Admin, namespace, appID string) Store {
	return Store{Scheduler: adminScheduler{admin}, Namespace: namespace, AppID: appID}
}

// adminScheduler implements Scheduler.
type adminScheduler struct{ admin schedulerapi.Admin }

func prefixOf(metadata *schedulerv1.JobMetadata) string {
	key := schedulerapi.KeyOf("", metadata)
	if key.ActorID == "" {
		return schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace, key.ActorType)
	}
	return key.String()
}

func (s adminScheduler) Get(ctx context.Context, req *schedulerv1.GetJobRequest) (*schedulerv1.Job, error) {
	r, err := s.admin.Get(ctx, schedulerapi.KeyOf(req.GetName(), req.GetMetadata()))
	return r.Job, err
}

func (s adminScheduler) List(ctx context.Context, req *schedulerv1.ListJobsRequest) (jobs []*schedulerv1.NamedJob, _ error) {
	for r, err := range schedulerapi.All(ctx, s.admin, schedulerapi.ListRequest{Prefix: prefixOf(req.GetMetadata())}) {
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, &schedulerv1.NamedJob{Name: r.Key.Name, Metadata: r.Key.Metadata(), Job: r.Job})
	}
	return jobs, nil
}

func (s adminScheduler) Delete(ctx context.Context, req *schedulerv1.DeleteJobRequest) error {
	_, err := s.admin.Delete(ctx, schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{schedulerapi.KeyOf(req.GetName(), req.GetMetadata())}})
	return err
}

func (s adminScheduler) DeleteByMetadata(ctx context.Context, req *schedulerv1.DeleteByMetadataRequest) error {
	_, err := s.admin.Delete(ctx, schedulerapi.DeleteRequest{Prefixes: []string{prefixOf(req.GetMetadata())}})
	return err
}
