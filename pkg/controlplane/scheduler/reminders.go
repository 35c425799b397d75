package scheduler

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// hostWait is how long a call waits for its app to become a host. After a sidecar has started, or the leader has
// changed, calls can arrive before the stream that names the actor types.
const hostWait = 5 * time.Second

// isDaprsResult reports whether a key identifies the reminder with which a sidecar of Dapr returns the result of an
// activity, also to another app. Our sidecars take no result from a reminder.
func isDaprsResult(key schedulerapi.Key) bool {
	return reservedactor.IsKind(key.ActorType, reservedactor.Workflow) && strings.HasPrefix(key.Name, "activity-result")
}

// guardOne applies Options.GuardReminders to a call about one key.
func (s *Scheduler) guardOne(ctx context.Context, e *engine, key schedulerapi.Key) error {
	return s.guard(ctx, e, key, func() bool {
		job, found := e.get(key.String())
		return found && job.definition().appID != key.AppID
	})
}

// guardAll applies Options.GuardReminders to a call about all keys with a prefix.
func (s *Scheduler) guardAll(ctx context.Context, e *engine, key schedulerapi.Key, prefix string) error {
	return s.guard(ctx, e, key, func() bool {
		for job := range e.scan(prefix, "") {
			if job.definition().appID != key.AppID {
				return true
			}
		}
		return false
	})
}

func (s *Scheduler) guard(ctx context.Context, e *engine, key schedulerapi.Key, reachesOthers func() bool) error {
	if !s.options.GuardReminders || key.ActorType == "" {
		return nil
	}
	// The firing of such a reminder can end a timer, or purge an instance.
	if reservedactor.IsForeign(key.Namespace, key.AppID, key.ActorType) && !isDaprsResult(key) {
		return status.Errorf(codes.PermissionDenied, "the actor type %q belongs to the workflows of another app than %q", key.ActorType, key.AppID)
	}
	hosts, joined := e.hosts(key)
	if hosts || !reachesOthers() {
		return nil
	}
	timer := e.clock.NewTimer(hostWait)
	defer timer.Stop()
	for ; !hosts; hosts, joined = e.hosts(key) {
		select {
		case <-joined:
		case <-e.stopped:
			return errNotServing
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		case <-timer.C():
			return status.Errorf(codes.PermissionDenied,
				"another app has registered the reminder, and %q does not host the actor type %q; use an app that does", key.AppID, key.ActorType)
		}
	}
	return nil
}

// hosts reports whether the key's app has a stream for its actor type. joined is closed when the next stream opens.
func (e *engine) hosts(key schedulerapi.Key) (hosts bool, joined <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	r := e.routes[schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace, key.ActorType)]
	return r != nil && slices.ContainsFunc(r.members, func(m *member) bool { return m.stream.app.id == key.AppID }), e.joined
}
