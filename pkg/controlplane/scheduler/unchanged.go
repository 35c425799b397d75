package scheduler

import (
	"bytes"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
)

// Many apps register their jobs at each start. If that restarted a schedule, an app that starts more often than its job
// fires would never get a firing. One-time jobs and reminders do restart, because apps register them again to postpone them.

// repeatedBy returns the stored definition of the recurring job that a new one only repeats, or "". It decodes data of
// any size, so it runs without the lock.
func (e *engine) repeatedBy(job *entry) string {
	if job.definition().schedule == "" {
		return ""
	}
	old, found := e.get(job.key)
	if !found {
		return ""
	}
	// A relative due time of 0 requests a firing at each registration. An absolute one has the same begin each time.
	isRelative := job.definition().begin != old.definition().begin
	if isRelative && !job.planned.time().After(e.clock.Now()) {
		return ""
	}
	stored, storedErr := old.record()
	given, givenErr := job.record()
	if storedErr != nil || givenErr != nil || stored.ConcurrencyKey != given.ConcurrencyKey || !sameData(stored.Job.GetData(), given.Job.GetData()) {
		return ""
	}
	stored.Job.Data, given.Job.Data = nil, nil
	if !proto.Equal(stored.Job, given.Job) {
		return ""
	}
	return old.encoded
}

// sameData decodes JSON, because protobuf encodes the keys of an object in a random order.
func sameData(a, b *anypb.Any) bool {
	if proto.Equal(a, b) {
		return true
	}
	isJSON := a.MessageIs((*structpb.Value)(nil)) || a.MessageIs((*structpb.Struct)(nil))
	if !isJSON || !bytes.Equal(a.ProtoReflect().GetUnknown(), b.ProtoReflect().GetUnknown()) {
		return false
	}
	first, firstErr := a.UnmarshalNew()
	second, secondErr := b.UnmarshalNew()
	return firstErr == nil && secondErr == nil && proto.Equal(first, second)
}

// firesAgain reports whether a job has a firing that no sidecar has yet. Otherwise it cannot stand in for a new
// registration, which must fire at least once. The caller holds the lock.
func (e *engine) firesAgain(job *entry) bool {
	d := job.definition()
	if job.in != nil {
		return !d.expired(job.planned)
	}
	_, more, _ := e.nextFiring(job, d, e.clock.Now()) // a job with a broken schedule has none
	return more
}
