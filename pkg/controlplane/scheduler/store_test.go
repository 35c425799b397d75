package scheduler_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func TestWaitingWritesAreStoredTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		w := start(t, store, scheduler.Options{})
		s := w.connect(shop())
		w.schedule(job("due"), in("1s"))
		var sizes []int
		release := make(chan struct{})
		store.intercept(func(changes []scheduler.Change) error {
			sizes = append(sizes, len(changes))
			<-release
			return nil
		})
		var wg sync.WaitGroup
		var created atomic.Int32
		for i := range 40 {
			wg.Go(func() {
				if w.trySchedule(job(strconv.Itoa(min(i, 32))), in("1h"), false) == nil {
					created.Add(1)
				}
			})
			synctest.Wait()
		}
		assert.Zero(t, created.Load())
		assert.Len(t, w.keys(), 1, "a job exists only when it is stored")
		w.clock.Step(time.Second)
		assert.Equal(t, "due", s.next().GetName(), "a slow store delays no firing")
		close(release)
		wg.Wait()
		assert.Equal(t, []int{1, 32}, sizes)
		assert.EqualValues(t, 33, created.Load())
		require.NoError(t, w.stop())
	})
}

func TestDeletingAWorkflowsReminderSharesTheNextWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		w := start(t, store, scheduler.Options{})
		const workflows = "dapr.internal.default.shop.workflow"
		first, second := reminder(workflows, "a", "recover"), reminder(workflows, "b", "recover")
		w.schedule(first, in("1h"))
		var sizes []int
		store.intercept(func(changes []scheduler.Change) error {
			sizes = append(sizes, len(changes))
			return nil
		})
		deleted := make(chan error, 1)
		go func() { deleted <- w.delete(first) }()
		synctest.Wait()
		assert.Empty(t, deleted, "the response comes only when the deletion is stored")
		w.schedule(second, in("1h"))
		require.NoError(t, <-deleted)
		require.NoError(t, w.delete(second), "it needs no other write")
		assert.Equal(t, []int{2, 1}, sizes)
		assert.Empty(t, w.keys())
		require.NoError(t, w.stop())
	})
}

func TestFullStoreLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		w := start(t, store, scheduler.Options{})
		s := w.connect(shop())
		w.schedule(job("tick"), &pb.Job{Schedule: new("@every 1s")})
		w.schedule(job("once"), in("1s"))
		w.schedule(job("old"), in("1h"))
		store.intercept(func(changes []scheduler.Change) error {
			if slices.ContainsFunc(changes, func(c scheduler.Change) bool { return c.Value != nil }) {
				return fmt.Errorf("%w: buy a disk", scheduler.ErrFull)
			}
			return nil
		})
		assertStatus(t, w.trySchedule(job("new"), in("0s"), false), codes.ResourceExhausted, "storage is full: buy a disk")
		assertStatus(t, w.trySchedule(job("old"), in("0s"), true), codes.ResourceExhausted, "storage is full")
		w.clock.Step(2 * time.Second)
		assert.ElementsMatch(t, []string{"once", "tick", "tick"}, s.respondToAll(true))
		require.NoError(t, w.delete(job("old")))
		time.Sleep(10 * time.Second)
		assert.Len(t, store.clone().values, 1)
		assert.Equal(t, 1, w.status().Unstored)

		store.intercept(nil)
		time.Sleep(10 * time.Second)
		assert.Zero(t, w.status().Unstored)
		again := start(t, store.clone(), scheduler.Options{})
		assert.EqualValues(t, 2, again.records()[0].Count)
		w.schedule(job("new"), in("1h"))
		require.NoError(t, errors.Join(w.stop(), again.stop()))
	})
}

func TestDeletingAFinishedJobIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		w := start(t, store, scheduler.Options{})
		s := w.connect(shop())
		w.schedule(job("a"), in("0s"))
		s.respondToAll(true)
		require.Len(t, store.clone().values, 1)
		_, err := w.DeleteByNamePrefix(t.Context(), &pb.DeleteByNamePrefixRequest{Metadata: job("").Metadata()})
		require.NoError(t, err)
		assert.Empty(t, store.clone().values)
		require.NoError(t, w.stop())
	})
}

func TestOtherErrorsOfTheStoreEndRun(t *testing.T) {
	store := newStore()
	w := start(t, store, scheduler.Options{})
	store.intercept(func([]scheduler.Change) error { return scheduler.ErrTooLarge })
	assertStatus(t, w.trySchedule(job("a"), in("0s"), false), codes.ResourceExhausted, "too large")
	store.intercept(func([]scheduler.Change) error { return scheduler.ErrNotLeader })
	assertStatus(t, w.trySchedule(job("a"), in("0s"), false), codes.Unavailable, "does not lead")
	assert.ErrorIs(t, w.stop(), scheduler.ErrNotLeader)
}

func TestMemoryLimit(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{MaxMemory: 3 << 20})
	w.schedule(job("a"), withData(2<<20))
	assertStatus(t, w.trySchedule(job("b"), withData(2<<20), false), codes.ResourceExhausted, "limit of 3145728 bytes")
	w.schedule(job("a"), withData(2<<20))
	require.NoError(t, w.delete(job("a")))
	w.schedule(job("b"), withData(2<<20))
}

// format1 must stay readable: a daily job with the data "hi" that has fired once.
const format1 = "00018080afffd98fdd068080f4a1d68add060200008080b9c4d285dd0600000680897a0873686f70000c406461696c790c2a0412026869"

func storeWith(values map[string][]byte) *memoryStore { return &memoryStore{values: values} }

func TestStoredFormats(t *testing.T) {
	value, err := hex.DecodeString(format1)
	require.NoError(t, err)
	store := storeWith(map[string][]byte{job("a").String(): value, job("cut").String(): value[:30], job("dapr").String(): {8, 1}, "other": value})
	var log lockedbuffer.Buffer
	w := start(t, store, scheduler.Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	require.Len(t, w.records(), 1)
	r := w.records()[0]
	assert.Equal(t, []any{"@daily", "hi", uint32(1), at(86400), at(2 * 86400), epoch},
		[]any{r.Job.GetSchedule(), string(r.Job.GetData().GetValue()), r.Count, r.LastTrigger, r.Next, r.Begin})
	assert.Contains(t, log.String(), "jobs=3")
	require.NoError(t, w.stop())
	assert.Len(t, store.values, 4)

	newer := storeWith(map[string][]byte{job("a").String(): {0, 2}})
	assert.ErrorContains(t, scheduler.New(newer, scheduler.Options{}).Run(t.Context()), "format 2: a newer version")
}

func FuzzStoredValue(f *testing.F) {
	value, err := hex.DecodeString(format1)
	require.NoError(f, err)
	f.Add(job("a").String(), value[2:])
	f.Add(reminder("Cart", "1", "a").String(), value[2:])
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		w := start(t, storeWith(map[string][]byte{key: append([]byte{0, 1}, value...)}), scheduler.Options{})
		w.clock.Step(72 * time.Hour)
		s := w.status()
		require.LessOrEqual(t, s.Waiting, s.Jobs)
		if _, err := w.ListJobs(t.Context(), &pb.ListJobsRequest{Metadata: job("").Metadata()}); err != nil {
			assertStatus(t, err, codes.DataLoss, "damaged")
		}
	})
}

// expiredStore has lost its lease, but its term has not ended yet.
type expiredStore struct{ *memoryStore }

func (expiredStore) Leads() bool { return false }

func TestNothingFiresAfterTheLease(t *testing.T) {
	w := start(t, expiredStore{newStore()}, scheduler.Options{})
	s := w.connect(shop())
	w.schedule(job("due"), in("0s"))
	select {
	case <-s.out:
		t.Fatal("the job has fired")
	case <-s.Context().Done():
	}
}
