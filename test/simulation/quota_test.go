package simulation

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	// leastReserve is the room that workflows have beyond a small quota.
	leastReserve = 16 << 10
	// leastRoom is half of the room without which the scheduler reports a namespace as full.
	leastRoom = 512
	// quotaDelay is how long sidecars may take to learn that their namespace is full.
	quotaDelay = 2 * time.Second
)

// usage is what a namespace has had in the scheduler. The world's lock guards it.
type usage struct {
	largest int64
	// latest is the size after the last write, and lifecycleEvents the number of those then.
	latest, lifecycleEvents int64
	// crowded is when it has exceeded its fair share, and full when it has lacked leastRoom.
	crowded, full periods
	// refused has the instances whose retention reminder would have taken it over its fair share.
	refused []string
}

// usageOf needs mu.
func (w *world) usageOf(namespace string) *usage {
	if w.usage[namespace] == nil {
		w.usage[namespace] = new(usage)
	}
	return w.usage[namespace]
}

// measureNamespaces runs after each write of the scheduler. It counts about as the scheduler does.
func (w *world) measureNamespaces() {
	if !w.settings.hasQuota() {
		return
	}
	const overhead = 128
	sizes, withoutWorkflows, lifecycleEvents := map[string]int64{}, map[string]int64{}, map[string]int64{}
	_ = w.schedulerData.Load().Load(context.Background(), func(text, value []byte) error {
		key, err := schedulerapi.ParseKey(string(text))
		sizes[key.Namespace] += int64(len(text) + len(value) + overhead)
		if !strings.HasPrefix(key.ActorType, "dapr.internal.") {
			withoutWorkflows[key.Namespace] += int64(len(text) + len(value))
		}
		if bytes.Contains(value, []byte(lifecyclePrefix)) {
			lifecycleEvents[key.Namespace]++
		}
		return err
	})
	quota, wasReplaced := w.settings.quota(), w.mayHaveForgotten(theScheduler, w.began, time.Now())
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.apps {
		size, u := sizes[a.namespace], w.usageOf(a.namespace)
		u.largest = max(u.largest, size)
		u.crowded.set(size > w.settings.fairShare())
		u.full.set(size > quota-leastRoom)
		// The margin covers the difference between this count and the scheduler's.
		if lifecycleEvents[a.namespace] > u.lifecycleEvents && min(size, u.latest) > quota*2/3 && !wasReplaced {
			w.violate(crowdedOut, "a lifecycle event was stored while %s had %d bytes", a.namespace, u.latest)
		}
		u.latest, u.lifecycleEvents = size, lifecycleEvents[a.namespace]
		if withoutWorkflows[a.namespace] > quota || size > quota+max(quota, leastReserve)+quota/4 {
			w.violate(quotaExceeded, "%s has %d bytes, of which %d are not for workflows", a.namespace, size, withoutWorkflows[a.namespace])
		}
	}
}

// noteRefusedRetention intercepts the scheduler's calls. A refused reminder is never stored, so measureNamespaces does not
// see that it has crowded its namespace.
func (w *world) noteRefusedRetention(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	response, err := handle(ctx, request)
	job, _ := request.(*schedulerv1.ScheduleJobRequest)
	if job.GetName() != "retention" || status.Code(err) != codes.ResourceExhausted {
		return response, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	// The margin is for this reminder, and for the few that the scheduler has admitted but not stored yet.
	if u := w.usageOf(job.GetMetadata().GetNamespace()); u.latest+2*leastRoom > w.settings.fairShare() {
		u.refused = append(u.refused, job.GetMetadata().GetTarget().GetActor().GetId())
	}
	return response, err
}

// mayShareRetention reports whether a crowded namespace may have kept an instance from getting its own retention reminder.
func (w *world) mayShareRetention(in *instance) bool {
	namespace := w.app(in.app).namespace
	w.mu.Lock()
	refused := slices.Contains(w.usageOf(namespace).refused, in.id)
	w.mu.Unlock()
	return refused || w.wasCrowded(namespace, span{in.started, in.deleted})
}

// checkQuotaRefusal runs after a request with a body of some size has got the status 429.
func (s *story) checkQuotaRefusal(o outcome, size int) {
	w := s.world
	time.Sleep(time.Second) // the scheduler also counts the jobs that it has yet to store
	w.mu.Lock()
	used := w.usageOf(s.app.namespace).largest
	w.mu.Unlock()
	if !w.settings.hasQuota() || used+int64(size) < w.settings.fairShare() {
		w.violate(crowdedOut, "%s has used at most %d bytes: %s", s.app.namespace, used, o.body)
	}
}

// wasFull reports whether the sidecars had to know throughout a request that its namespace has no room.
func (s *story) wasFull(o outcome) bool {
	w, known := s.world, span{o.sent.Add(-quotaDelay), o.responded}
	w.mu.Lock()
	full := w.usageOf(s.app.namespace).full.extended(0)
	w.mu.Unlock()
	return known.longestOutside(full) == 0 && w.isCalm(known.from, known.to) && !s.app.wasAsleep(known)
}

// fillNamespace starts instances whose alarms take space, until the quota prevents that.
func (s *story) fillNamespace() {
	s.app.request()
	time.Sleep(wakeTime)
	for n := range 50 {
		next := *s
		next.id = fmt.Sprint(s.id, "n", n)
		if !next.launchAt(next.adopt(program{}), time.Now().Add(busyTime)).acknowledged() {
			return
		}
		time.Sleep(quotaDelay / 8)
	}
}
