package slots_test

import (
	"encoding/json"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/resource"
)

var (
	now   = time.Unix(3600, 0)
	embed = slots.Work{Name: "embed"}
	all   = slots.Limits(&resource.Workflow{
		ActivityConcurrencyLimits: []resource.ConcurrencyLimit{{Name: "embed", MaxConcurrent: 2}}, MaxConcurrentActivityInvocations: 1, GlobalMaxConcurrentActivityInvocations: 3,
	}, embed)
	named, own = all[0], all[1]
	queued     = group("embed", "waiter", 0, slots.Limit{})
)

func group(name, instance string, age time.Duration, waitsFor slots.Limit) slots.Group {
	return slots.GroupOf(slots.Task{Work: slots.Work{Name: name}, Instance: instance, Since: now.Add(-age)}, waitsFor)
}

// replica runs one activity, while a reservation for embed waits for a limit.
func replica(name, instance string, age time.Duration, waitsFor slots.Limit) slots.Report {
	return slots.Report{Running: []slots.Group{group(name, instance, age, slots.Limit{})}, Waiting: []slots.Group{group("embed", "", 0, waitsFor)}}
}

func TestKeysAreThoseOfEarlierReleases(t *testing.T) {
	assert.Equal(t, []string{"activity/embed", "own activity", "activity"}, []string{all[0].Semaphore("").Key, all[1].Semaphore("").Key, all[2].Semaphore("").Key})
}

func TestHoldersAreThoseWithinTheLimit(t *testing.T) {
	reports := []slots.Report{replica("embed", "a", time.Minute, named), replica("embed", "b", time.Hour, named), replica("ship", "c", 0, own)}
	assert.Equal(t, "a slot of spec.workflow.activityConcurrencyLimits (2 for embed across all replicas), "+
		"held by the activity embed (2 tasks, the oldest in the instance b since 1970-01-01T00:00:00Z)", slots.CauseOf(queued, reports, 0).String())
	assert.Equal(t, "a slot of spec.workflow.maxConcurrentActivityInvocations (1 per sidecar), "+
		"held by the activity ship (in the instance c since 1970-01-01T01:00:00Z)", slots.CauseOf(queued, reports, 2).String())
	assert.Zero(t, slots.CauseOf(slots.Group{Task: slots.Task{Work: slots.Work{Turn: true}}}, reports, slots.AnyReplica))
}

func TestOnlyAQueueThatStandsStillIsASymptom(t *testing.T) {
	old, young := replica("embed", "a", time.Hour, named), replica("embed", "b", 59*time.Second, named)
	for name, c := range map[string]struct {
		age     time.Duration
		replica int
		reports []slots.Report
		err     error
		want    string
	}{
		"all holders hang":                   {age: time.Minute, replica: slots.AnyReplica, reports: []slots.Report{old, old}, want: "2 tasks, the oldest in the instance a"},
		"it has moved lately":                {age: 59 * time.Second, replica: slots.AnyReplica, reports: []slots.Report{old, old}},
		"another owner's queue has moved":    {age: time.Hour, replica: slots.AnyReplica, reports: []slots.Report{old, young}},
		"older replicas":                     {age: time.Hour, replica: slots.AnyReplica, want: "a free slot"},
		"no replica":                         {age: time.Hour, replica: slots.AnyReplica, err: errors.New("no host"), want: "can be reached: no host"},
		"at a replica, all holders hang":     {age: time.Hour, reports: []slots.Report{old, old}, want: "activityConcurrencyLimits"},
		"at a replica, one slot is in use":   {age: time.Hour, reports: []slots.Report{old, young}},
		"at a replica, a slot changes hands": {age: time.Hour, reports: []slots.Report{old}},
	} {
		q := slots.Queue{Group: group("embed", "waiter", c.age, slots.Limit{}), Target: "shop", Replica: c.replica, Err: c.err}
		s, stuck := q.Symptom("shop", now, func(string) []slots.Report { return c.reports })
		require.Equal(t, c.want != "", stuck, name)
		if stuck {
			assert.Contains(t, s.Error, c.want, name)
			assert.Equal(t, "waiter", s.Instance, name)
		}
	}
}

func TestAnotherAppLearnsNoInstanceAndNoForbiddenName(t *testing.T) {
	report := replica("secret", "secret-1", 0, own)
	report.Waiting = append(report.Waiting, group("secret", "secret-2", 0, slots.Limit{Work: slots.Work{Name: "secret"}, Size: 1}))
	report.Redact(func(name string) bool { return name == "embed" })
	data, err := json.Marshal(report)
	require.NoError(t, err)
	assert.NotContains(t, string(data), "secret")
	assert.Contains(t, slots.CauseOf(queued, []slots.Report{report}, slots.AnyReplica).String(), "held by another activity (since")
}

func TestHeadroomIsWhatMoreReplicasCouldStart(t *testing.T) {
	headroom := func(c resource.Workflow, keys int) int {
		reports := []slots.Report{replica("embed", "a", 0, own), replica("embed", "b", 0, own), replica("ship", "c", 0, own)}
		reports[1].Shared = slots.Shared(&c)
		return slots.Headroom("embed", keys, reports)
	}
	byName := func(l resource.ConcurrencyLimit) resource.Workflow {
		return resource.Workflow{ActivityConcurrencyLimits: []resource.ConcurrencyLimit{l}}
	}
	assert.Equal(t, math.MaxInt, headroom(resource.Workflow{MaxConcurrentActivityInvocations: 1}, 1))
	assert.Equal(t, math.MaxInt, headroom(byName(resource.ConcurrencyLimit{Name: "ship", MaxConcurrent: 1}), 1))
	assert.Equal(t, 1, headroom(resource.Workflow{GlobalMaxConcurrentActivityInvocations: 4}, 1))
	assert.Equal(t, 2, headroom(byName(resource.ConcurrencyLimit{Name: "embed", MaxConcurrent: 4}), 1))
	assert.Equal(t, 0, headroom(byName(resource.ConcurrencyLimit{Name: "embed", MaxConcurrent: 1}), 1))
	assert.Equal(t, 15, headroom(byName(resource.ConcurrencyLimit{Name: "embed", PerKey: resource.KeyLimit{MaxConcurrent: 5}}), 3))
}

func TestARateIsACauseButNoSymptom(t *testing.T) {
	rate := named
	rate.Size, rate.Period = 1, time.Hour
	reports := []slots.Report{replica("embed", "a", time.Hour, rate)}
	assert.True(t, slots.WaitsForRate("embed", reports))
	assert.False(t, slots.WaitsForRate("ship", reports))
	assert.Equal(t, "its turn under spec.workflow.activityConcurrencyLimits (a rate of 1/1h for embed across all replicas)",
		slots.CauseOf(queued, reports, slots.AnyReplica).String())
	q := slots.Queue{Group: group("embed", "b", time.Hour, slots.Limit{}), Target: "shop", Replica: slots.AnyReplica}
	_, stuck := q.Symptom("shop", now, func(string) []slots.Report { return reports })
	assert.False(t, stuck)

	q.Limit = named
	q.Limit.PerKey = true
	s, stuck := q.Symptom("shop", now, func(string) []slots.Report { return reports })
	assert.True(t, stuck)
	assert.Contains(t, s.Error, "(2 for embed and each key across all replicas)")
}
