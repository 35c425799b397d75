package sqlstate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errRefused = errors.New("refused")

// heldServer hands each batch to the test, which decides its result.
type heldServer struct {
	Sharer
	t           *testing.T
	connections int
	batches     chan heldBatch
}

type heldBatch struct {
	keys     string
	patient  bool
	canceled <-chan struct{}
	result   chan error
}

func (*heldServer) Check(context.Context, *Write) error { return nil }
func (*heldServer) Aborted(error) bool                  { return false }
func (*heldServer) Refused(err error) bool              { return errors.Is(err, errRefused) }
func (h *heldServer) Connections() int                  { return h.connections }

func (*heldServer) Limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (h *heldServer) Commit(ctx context.Context, writes []Write, limitLockWait bool) (conflicts []int, _ error) {
	var keys []string
	for i, w := range writes {
		keys = append(keys, w.Key)
		if w.NewETag != nil {
			*w.NewETag = "etag of " + w.Key
		}
		if w.ETag == "stale" && !w.Guarded {
			conflicts = append(conflicts, i)
		}
	}
	return conflicts, h.hold(ctx, keys, !limitLockWait)
}

// Read sends the rows of the first queries at once if their key is "large".
func (h *heldServer) Read(ctx context.Context, queries []Query, found func([]Row)) error {
	var keys []string
	for _, q := range queries {
		if q.SQL == "large" && keys == nil {
			found([]Row{{Key: q.SQL, Value: make([]byte, maxBatchBytes)}})
			continue
		}
		keys = append(keys, q.SQL)
	}
	if err := h.hold(ctx, keys, false); err != nil {
		return err
	}
	for _, key := range keys {
		found([]Row{{Key: key}})
	}
	return nil
}

func (h *heldServer) hold(ctx context.Context, keys []string, patient bool) error {
	b := heldBatch{strings.Join(keys, " "), patient, ctx.Done(), make(chan error)}
	h.batches <- b
	select {
	case err := <-b.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// withServer runs a test while a fenced transaction has one of the connections. release ends that transaction.
func withServer(t *testing.T, name string, connections int, test func(t *testing.T, h *heldServer, release func())) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &heldServer{t: t, connections: connections, batches: make(chan heldBatch, 10)}
			h.Table, h.Server = h, h
			h.get("quick")
			h.respond("quick", nil)
			h.save("quick")
			h.respond("quick", nil)
			h.fenced(t.Context(), "first")
			first := h.next("first first/row")
			test(t, h, func() { first.result <- nil })
			synctest.Wait()
			require.Empty(t, h.batches, "nothing else is sent")
		})
	})
}

func begin(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	synctest.Wait()
	return result
}

// fenced starts a transaction with the fence id and one more row.
func (h *heldServer) fenced(ctx context.Context, id string) <-chan error {
	return begin(func() error {
		etag, err := h.MultiFenced(ctx, []state.TransactionalStateOperation{
			state.SetRequest{Key: id, ETag: new("old")}, state.SetRequest{Key: id + "/row"},
		})
		if err == nil && etag != "etag of "+id {
			return errors.New("got the " + etag)
		}
		return err
	})
}

func (h *heldServer) set(r state.SetRequest) <-chan error {
	return begin(func() error { return h.Set(h.t.Context(), &r) })
}

func (h *heldServer) save(key string) <-chan error { return h.set(state.SetRequest{Key: key}) }

func (h *heldServer) get(key string) <-chan error {
	return begin(func() error {
		rows, err := h.Lookup(h.t.Context(), Query{SQL: key}, key)
		if err == nil && rows[0].Key != key {
			return errors.New("got the row of " + rows[0].Key)
		}
		return err
	})
}

func (h *heldServer) next(keys string) heldBatch {
	h.t.Helper()
	b := <-h.batches
	require.Equal(h.t, keys, b.keys)
	return b
}

func (h *heldServer) respond(keys string, err error) {
	h.t.Helper()
	h.next(keys).result <- err
	synctest.Wait()
}

const both = "a b a/row b/row"

//nolint:thelper // the function literals are the bodies of tests
func TestWaitingCallsShareBatches(t *testing.T) {
	withServer(t, "reads and writes take turns", 1, func(t *testing.T, h *heldServer, release func()) {
		began := time.Now()
		b, a, c, x, y := h.fenced(t.Context(), "b"), h.fenced(t.Context(), "a"), h.save("c"), h.get("x"), h.get("y")
		release()
		h.respond("x y", nil)
		h.respond(both+" c", nil)
		require.NoError(t, errors.Join(<-a, <-b, <-c, <-x, <-y))
		require.Zero(t, time.Since(began))
	})
	withServer(t, "only fenced transactions wait beside a free connection, and briefly", 2, func(t *testing.T, h *heldServer, _ func()) {
		began := time.Now()
		h.save("c")
		h.respond("c", nil)
		require.Zero(t, time.Since(began))
		h.fenced(t.Context(), "a")
		h.fenced(t.Context(), "b")
		h.respond(both, nil)
		require.Equal(t, maxGathering, time.Since(began))
	})
	withServer(t, "no other call writes a fence", 1, func(t *testing.T, h *heldServer, release func()) {
		h.fenced(t.Context(), "a")
		h.save("a")
		h.fenced(t.Context(), "a")
		h.save("a")
		release()
		h.respond("a a/row", nil)
		h.respond("a a", nil)
		h.respond("a a/row", nil)
	})
	withServer(t, "bytes are limited", 1, func(_ *testing.T, h *heldServer, release func()) {
		for _, key := range []string{"a", "b", "c"} {
			h.set(state.SetRequest{Key: key, Value: make([]byte, maxBatchBytes/3)})
		}
		release()
		h.respond("a b", nil)
		h.respond("c", nil)
	})
}

//nolint:thelper // the function literals are the bodies of tests
func TestOneCallFailsNoOther(t *testing.T) {
	withServer(t, "the conflict of a single write", 1, func(t *testing.T, h *heldServer, release func()) {
		b, a := h.set(state.SetRequest{Key: "b", ETag: new("stale")}), h.save("a")
		release()
		h.respond("a b", nil)
		require.NoError(t, <-a)
		require.ErrorIs(t, <-b, ErrConflict)
	})
	withServer(t, "the conflict of a transaction", 1, func(t *testing.T, h *heldServer, release func()) {
		b, a := h.fenced(t.Context(), "b"), h.fenced(t.Context(), "a")
		release()
		h.respond(both, &RolledBack{Index: 0, Err: ErrConflict})
		h.respond("b b/row", nil)
		require.ErrorIs(t, <-a, ErrConflict)
		require.NoError(t, <-b)
	})
	withServer(t, "an error at the commit", 1, func(t *testing.T, h *heldServer, release func()) {
		a, b, c, d := h.save("a"), h.save("b"), h.save("c"), h.save("d")
		release()
		for _, keys := range []string{"a b c d", "a b", "a"} {
			h.respond(keys, &RolledBack{Index: -1, Err: errRefused})
		}
		h.respond("b", nil)
		h.respond("c d", nil)
		require.ErrorIs(t, <-a, errRefused)
		require.NoError(t, errors.Join(<-b, <-c, <-d))
	})
	withServer(t, "a locked row", 2, func(t *testing.T, h *heldServer, release func()) {
		a := h.save("a")
		h.respond("a", &RolledBack{Locked: true})
		later, b := h.save("a"), h.save("b")
		other := h.next("b")
		require.False(t, other.patient, "the last connection waits for no lock")
		other.result <- nil
		require.NoError(t, <-b)
		require.Equal(t, 3*maxBatchCalls+2, h.MaxInFlight(), "the two saves of the locked row take no place of other calls")
		release()
		locked := h.next("a")
		require.True(t, locked.patient)
		locked.result <- nil
		h.respond("a", nil)
		require.NoError(t, errors.Join(<-a, <-later))
	})
	withServer(t, "a row that stays locked", 2, func(t *testing.T, h *heldServer, release func()) {
		impatient, leave := context.WithCancel(t.Context())
		first := begin(func() error { return h.Set(impatient, &state.SetRequest{Key: "a"}) })
		h.respond("a", &RolledBack{Locked: true, Err: errRefused})
		later := h.save("a")
		leave()
		require.ErrorIs(t, <-first, context.Canceled)
		b := h.save("b")
		h.respond("b", nil)
		release()
		h.respond("a", nil)
		require.NoError(t, errors.Join(<-later, <-b))
	})
	withServer(t, "a caller that leaves", 1, func(t *testing.T, h *heldServer, release func()) {
		early, cancelEarly := context.WithCancel(t.Context())
		late, cancelLate := context.WithCancel(t.Context())
		a, b, c := h.fenced(late, "a"), h.fenced(t.Context(), "b"), h.fenced(early, "c")
		cancelEarly()
		require.ErrorIs(t, <-c, context.Canceled)
		release()
		shared := h.next(both)
		cancelLate()
		require.ErrorIs(t, <-a, context.Canceled)
		synctest.Wait()
		shared.result <- &RolledBack{Index: -1, Err: errRefused}
		h.respond("b b/row", nil)
		require.NoError(t, <-b)
	})
}

//nolint:thelper // the function literals are the bodies of tests
func TestABatchWithoutAResponse(t *testing.T) {
	withServer(t, "is not sent again", 1, func(t *testing.T, h *heldServer, release func()) {
		a, b := h.set(state.SetRequest{Key: "a", ETag: new("stale")}), h.save("b")
		release()
		h.respond("a b", io.ErrUnexpectedEOF)
		require.ErrorIs(t, <-a, io.ErrUnexpectedEOF)
		require.ErrorIs(t, <-b, io.ErrUnexpectedEOF)
	})
	withServer(t, "ends with its last caller", 1, func(t *testing.T, h *heldServer, release func()) {
		ctx, cancel := context.WithCancel(t.Context())
		h.fenced(ctx, "a")
		h.fenced(ctx, "b")
		release()
		shared := h.next(both)
		cancel()
		<-shared.canceled
	})
}

//nolint:thelper // the function literal is the body of a test
func TestBatchesFollowTheServersSpeed(t *testing.T) {
	withServer(t, "one connection", 1, func(t *testing.T, h *heldServer, release func()) {
		release()
		lastBatch := func(distance, perCall time.Duration) (calls int) {
			const burst = 20 * maxBatchCalls
			var callers sync.WaitGroup
			defer callers.Wait()
			for i := range burst {
				callers.Go(func() { assert.NoError(t, h.Set(t.Context(), &state.SetRequest{Key: fmt.Sprint(i)})) })
			}
			for done := 0; done < burst; {
				b := <-h.batches
				n := len(strings.Fields(b.keys))
				time.Sleep(distance + time.Duration(n)*perCall)
				b.result <- nil
				if done += n; done < burst { // the final batch is not full
					calls = n
				}
			}
			return calls
		}
		require.Equal(t, 3, lastBatch(0, 100*time.Millisecond))
		require.Equal(t, 6, h.MaxInFlight())
		require.Equal(t, 1, lastBatch(0, time.Second))
		require.Equal(t, maxBatchCalls, lastBatch(100*time.Millisecond, 0))
		require.Equal(t, 2*maxBatchCalls, h.MaxInFlight())
	})
}

func TestLargeRowsDoNotWaitForTheirBatch(t *testing.T) {
	withServer(t, "only the others are sent again", 1, func(t *testing.T, h *heldServer, release func()) {
		t.Helper()
		large, a, b := h.get("large"), h.get("a"), h.get("b")
		release()
		rest := h.next("a b")
		synctest.Wait()
		require.Len(t, large, 1)
		require.NoError(t, <-large)
		rest.result <- &RolledBack{Index: 1, Err: errRefused}
		h.respond("a", nil)
		h.respond("b", nil)
		require.NoError(t, errors.Join(<-a, <-b))
	})
}
