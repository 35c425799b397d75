package scheduler_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// modelJob counts in seconds since epoch. 0 means none for every, repeats and expiry.
type modelJob struct {
	data                   string
	every, repeats, expiry int
	retries, retryInterval int // -1 retries for ever
	collapse               bool
	next, count, attempts  int
	retry                  int
}

func (j modelJob) due() int {
	if j.attempts > 0 {
		return j.retry
	}
	return j.next
}

func (j modelJob) after(succeeded bool, sent, now int) (later modelJob, exists bool) {
	j.attempts, j.retry = j.attempts+1, now+j.retryInterval
	if !succeeded && (j.retries < 0 || j.attempts <= j.retries) && (j.expiry == 0 || j.due() < j.expiry) {
		return j, true
	}
	j.count, j.attempts, j.next = j.count+1, 0, j.next+j.every
	for j.collapse && j.every > 0 && j.next <= sent {
		j.next += j.every
	}
	return j, j.every > 0 && j.count != j.repeats && (j.expiry == 0 || j.next < j.expiry)
}

type modelFiring struct {
	*pb.WatchJobsResponse
	sent int
}

type model struct {
	t       *testing.T
	random  *rand.Rand
	store   *memoryStore
	w       *world
	sidecar *sidecar

	now     int
	jobs    map[string]modelJob
	history map[string][]modelJob // the states to which a crash may set a job back
	firings []modelFiring
}

func TestAgainstModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &model{t: t, random: rand.New(rand.NewPCG(seed, 0)), store: newStore(), jobs: map[string]modelJob{}, history: map[string][]modelJob{}}
			m.w = start(t, m.store, scheduler.Options{})
			for step := range 600 {
				m.step(fmt.Sprint("step ", step))
				m.check()
			}
		})
	}
}

func (m *model) step(data string) {
	name := string([]byte{'a' + byte(m.random.IntN(3)), 'a' + byte(m.random.IntN(3))})
	switch n := m.random.IntN(100); {
	case n < 18:
		m.schedule(name, data)
	case n < 21:
		require.NoError(m.t, m.w.delete(job(name)))
		if _, exists := m.jobs[name]; exists {
			delete(m.history, name)
		}
		delete(m.jobs, name)
	case n < 22:
		_, err := m.w.DeleteByNamePrefix(m.t.Context(), &pb.DeleteByNamePrefixRequest{NamePrefix: name[:1], Metadata: job("").Metadata()})
		require.NoError(m.t, err)
		maps.DeleteFunc(m.history, func(other string, _ []modelJob) bool {
			_, exists := m.jobs[other]
			return exists && other[0] == name[0]
		})
		maps.DeleteFunc(m.jobs, func(other string, _ modelJob) bool { return other[0] == name[0] })
	case n < 37:
		m.now += m.random.IntN(8)
		m.w.clock.SetTime(at(m.now))
	case n < 39:
		m.restart(n == 38)
	case m.sidecar == nil:
		m.sidecar = m.w.connect(shop())
	case n < 41:
		m.sidecar.close()
		m.sidecar, m.firings = nil, nil
	case len(m.firings) > 0:
		m.respond(m.random.IntN(len(m.firings)), m.random.IntN(3) > 0)
	}
}

func at(seconds int) time.Time { return epoch.Add(time.Duration(seconds) * time.Second) }

func (m *model) schedule(name, data string) {
	r := m.random
	j := modelJob{data: data, next: m.now + r.IntN(10) - 3, every: r.IntN(5), retries: r.IntN(4) - 1, retryInterval: 1 + r.IntN(3), collapse: r.IntN(2) == 0}
	request := in(at(j.next).Format(time.RFC3339))
	request.Data, request.FailurePolicy = &anypb.Any{Value: []byte(data)}, constant(time.Duration(j.retryInterval)*time.Second, nil)
	if j.retries >= 0 {
		request.FailurePolicy.GetConstant().MaxRetries = new(uint32(j.retries))
	}
	if j.every > 0 {
		request.Schedule = new(fmt.Sprintf("@every %ds", j.every))
		if j.repeats = r.IntN(6); j.repeats > 0 {
			request.Repeats = new(uint32(j.repeats))
		}
		if ttl := r.IntN(3) * 6; ttl > 0 {
			j.expiry, request.Ttl = j.next+ttl, new(fmt.Sprintf("PT%dS", ttl))
		}
	}
	if j.collapse {
		schedulerapi.SetCollapse(request)
	}
	overwrite := r.IntN(2) == 0
	err := m.w.trySchedule(job(name), request, overwrite)
	if _, exists := m.jobs[name]; exists && !overwrite {
		require.Equal(m.t, codes.AlreadyExists, status.Code(err))
		return
	}
	require.NoError(m.t, err)
	m.jobs[name], m.history[name] = j, []modelJob{j}
}

func (m *model) respond(i int, succeeded bool) {
	f := m.firings[i]
	m.firings = slices.Delete(m.firings, i, i+1)
	m.sidecar.respond(f.WatchJobsResponse, succeeded)
	name := f.GetName()
	if m.jobs[name].data != string(f.GetData().GetValue()) {
		return // deleted or replaced
	}
	if later, exists := m.jobs[name].after(succeeded, f.sent, m.now); exists {
		m.jobs[name], m.history[name] = later, append(m.history[name], later)
	} else {
		delete(m.jobs, name)
	}
}

func (j modelJob) is(r schedulerapi.Record) bool {
	return j.data == string(r.Job.GetData().GetValue()) && at(j.next).Equal(r.Next) && j.count == int(r.Count) && j.attempts == int(r.Attempts)
}

// restart expects that a crash loses nothing but progress, and a stop nothing at all.
func (m *model) restart(crash bool) {
	if crash {
		m.store = m.store.clone()
	}
	require.NoError(m.t, m.w.stop())
	m.w, m.sidecar, m.firings = start(m.t, m.store, scheduler.Options{Clock: m.w.clock}), nil, nil
	if crash {
		for _, r := range m.w.records() {
			states := m.history[r.Key.Name]
			i := slices.IndexFunc(states, func(j modelJob) bool { return j.is(r) })
			require.GreaterOrEqual(m.t, i, 0, "%+v was never in this state, or was deleted", r)
			m.jobs[r.Key.Name] = states[i]
		}
	}
}

// check compares all jobs, and that exactly those have fired that are due.
func (m *model) check() {
	s := m.w.status()
	for len(m.firings) < s.Unanswered {
		m.firings = append(m.firings, modelFiring{m.sidecar.next(), m.now})
	}
	var due, fired []string
	for name, j := range m.jobs {
		if j.due() <= m.now {
			due = append(due, name)
		}
	}
	for _, f := range m.firings {
		if m.jobs[f.GetName()].data == string(f.GetData().GetValue()) {
			fired = append(fired, f.GetName())
		}
	}
	if m.sidecar == nil {
		require.Len(m.t, due, s.Waiting)
	} else {
		require.ElementsMatch(m.t, due, fired)
	}
	records := m.w.records()
	require.Len(m.t, records, len(m.jobs))
	require.True(m.t, slices.IsSortedFunc(records, func(a, b schedulerapi.Record) int { return strings.Compare(a.Key.Name, b.Key.Name) }))
	for _, r := range records {
		require.True(m.t, m.jobs[r.Key.Name].is(r), "%+v is not %+v", r, m.jobs[r.Key.Name])
	}
}
