//go:build kubernetes

package kubernetes

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// The kinds of requests that the app traffic sends. A nested request calls actors that call other actors.
const calls, events, jobs, writes, nested = "calls", "events", "jobs", "writes", "nested"

var everything = []string{calls, events, jobs, writes, nested}

// stream is the record of one kind. The probe's type of this name describes the fields.
type stream struct {
	Sent, Streak   int
	Failures, Lost []string
	Awaited        []int
	LongestPause   time.Duration
	FailingFor     time.Duration
}

// traffic is the pod of testdata/traffic.yaml.
type traffic struct {
	c   cluster
	pod pod
}

// await waits until the pod runs, and its requests succeed.
func (tr *traffic) await(t *testing.T) {
	t.Helper()
	tr.pod = tr.c.waitForPod(t, "app=traffic", "2/2")
	tr.settle(t)
}

func (tr *traffic) streams(t *testing.T, query string) (all map[string]stream) {
	t.Helper()
	eventually.NoError(t, time.Minute, func() error {
		body, err := tr.c.get(t, "http://"+tr.pod.Status.PodIP+":3000/streams"+query)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(body), &all)
	})
	return all
}

// settle waits until each kind has had a streak of new successes, and all events and jobs that were acknowledged
// before have arrived. The streak reaches every counter, which shows a lost write.
func (tr *traffic) settle(t *testing.T, kinds ...string) (now map[string]stream) {
	t.Helper()
	if len(kinds) == 0 {
		kinds = everything
	}
	streaks := map[string]int{calls: 40, events: 10, jobs: 10, writes: 20, nested: 2}
	before := tr.streams(t, "")
	eventually.NoError(t, 3*time.Minute, func() error {
		now = tr.streams(t, "")
		for _, kind := range kinds {
			s, mark := now[kind], before[kind].Sent
			if min(s.Streak, s.Sent-mark) < streaks[kind] {
				return fmt.Errorf("%s do not succeed: %d new ones, and the last failures are %q", kind, s.Sent-mark, s.Failures[max(0, len(s.Failures)-5):])
			}
			if len(s.Awaited) > 0 && s.Awaited[0] <= mark {
				return fmt.Errorf("these acknowledged %s have not arrived: %v", kind, s.Awaited)
			}
		}
		return nil
	})
	require.Empty(t, now[writes].Lost, "acknowledged writes are lost")
	return now
}

// reminders is the pod, for the methods that start and watch the reminder.
func (tr *traffic) reminders() load { return load{tr.c, tr.pod.Metadata.Name} }

// step returns a step in which nothing that was acknowledged may be lost, and no request of the given kinds may fail.
func (tr *traffic) step(do func(*testing.T, cluster), flawless ...string) func(*testing.T, cluster) {
	return func(t *testing.T, c cluster) {
		before := tr.streams(t, "?reset")
		do(t, c)
		tr.compare(t, before, tr.settle(t), flawless...)
	}
}

// compare logs what has happened between two records. No request of the given kinds may have failed.
func (tr *traffic) compare(t *testing.T, before, after map[string]stream, flawless ...string) {
	t.Helper()
	failures := func(kind string) []string { return after[kind].Failures[len(before[kind].Failures):] }
	for _, kind := range everything {
		s, failed := after[kind], failures(kind)
		t.Logf("%d %s, longest pause %s, %d failed within %s %q", s.Sent-before[kind].Sent, kind, s.LongestPause.Round(time.Millisecond),
			len(failed), s.FailingFor.Round(time.Millisecond), failed[:min(3, len(failed))])
	}
	for _, kind := range flawless {
		require.Empty(t, failures(kind), "%s have failed", kind)
	}
	now := tr.c.waitForPod(t, "app=traffic", "2/2")
	require.Equal(t, tr.pod.Metadata.UID, now.Metadata.UID, "the pod is the same")
	require.Zero(t, now.Status.ContainerStatuses[0].RestartCount, "the record is whole")
}
