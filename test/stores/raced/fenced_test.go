package raced

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestOneWriter(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*testing.T) component.Spec{
		"memory": func(t *testing.T) component.Spec {
			t.Helper()
			return spec("state.in-memory", "v1", map[string]string{})
		},
		"SQLite": func(t *testing.T) component.Spec {
			t.Helper()
			return spec("state.sqlite", "v1", map[string]string{"connectionString": "file:" + filepath.Join(t.TempDir(), "state.db") + "?_pragma=synchronous(NORMAL)"})
		},
		"Redis": func(t *testing.T) component.Spec {
			t.Helper()
			return spec("state.redis", "v1", map[string]string{"redisHost": servers.Redis(t), "ttlInSeconds": "3600"})
		},
		"PostgreSQL v1": func(t *testing.T) component.Spec {
			t.Helper()
			return spec("state.postgresql", "v1", map[string]string{"connectionString": servers.Postgres(t)})
		},
		"PostgreSQL v2": func(t *testing.T) component.Spec {
			t.Helper()
			return spec("state.postgresql", "v2", map[string]string{"connectionString": servers.Postgres(t)})
		},
		"etcd": func(t *testing.T) component.Spec {
			t.Helper()
			return spec("state.etcd", "v2", map[string]string{"endpoints": servers.Etcd(t), "keyPrefixPath": "dapr"})
		},
		"MySQL": func(t *testing.T) component.Spec {
			t.Helper()
			return spec("state.mysql", "v1", map[string]string{"connectionString": servers.MySQL(t)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := store(t)
			s.Metadata["actorStateStore"] = "true"
			b := open(t, s)
			t.Run("a paused writer", func(t *testing.T) { testPausedWriter(t, b) })
			t.Run("a late claim", func(t *testing.T) { testLateClaim(t, b) })
			t.Run("racing hosts", func(t *testing.T) { testRacingHosts(t, b) })
			seeds, counts := uint64(3), map[string]int{}
			if name == "memory" { // it is fast enough for the rare orders of steps
				seeds = 200
			}
			for seed := range seeds {
				t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { testRandomHistory(t, b, seed, counts) })
			}
			require.Positive(t, counts["written"])
			require.Positive(t, counts["refused"])
		})
	}
}

func testKeysInSeveralSlots(t *testing.T, b *state.Block) {
	t.Helper()
	ctx, host := t.Context(), &intercepted{Block: b}
	left := func(n int) []state.Operation { return both(n)[:1] }

	old := fenced.New(host).Activate("counter", "plain", placed)
	require.NoError(t, old.Transact(ctx, left(1)))
	tagged := both(3)
	tagged[0].Key, tagged[1].Key = "{t}left", "{t}right"
	require.NoError(t, old.Transact(ctx, tagged))

	next := fenced.New(b).Activate("counter", "plain", placed)
	host.next = func(write func() error) error { // it is paused after its checks
		item, err := next.Get(ctx, "left")
		require.NoError(t, err)
		require.Equal(t, 1, number(item))
		err = write()
		require.Error(t, err, "the store itself refuses it")
		return err
	}
	require.Error(t, old.Transact(ctx, left(100)))
	_, err := old.Get(ctx, "right")
	require.ErrorIs(t, err, fenced.ErrLost)
	require.NoError(t, old.Release(ctx))
	require.NoError(t, next.Transact(ctx, left(2)))

	last := fenced.New(b).Activate("counter", "plain", placed)
	_, err = last.Get(ctx, "right")
	require.NoError(t, err)
	require.ErrorIs(t, next.Transact(ctx, left(100)), fenced.ErrLost, "also a key that the successor has not used")
	require.NoError(t, next.Release(ctx))
	for key, want := range map[string]string{"left": "2", fenced.OwnerKey + "{t}": "", fenced.OwnerKey + "{app||counter||plain||left}": ""} {
		item, err := b.GetActorKey(ctx, "counter", "plain", key)
		require.NoError(t, err)
		require.Equal(t, want, string(item.Data), key)
	}

	require.NoError(t, fenced.New(b).Activate("counter", "{42}", placed).Transact(ctx, both(1)))
	require.Equal(t, 1, stored(t, b, "{42}"))
}

func placed() error { return nil }

// both returns a transaction that gives two keys the same value.
func both(n int) []state.Operation {
	value := []byte(strconv.Itoa(n))
	return []state.Operation{
		{Type: "upsert", SaveRequest: state.SaveRequest{Key: "left", Value: value, JSON: true}},
		{Type: "upsert", SaveRequest: state.SaveRequest{Key: "right", Value: value, JSON: true}},
	}
}

func number(item state.Item) int {
	n, _ := strconv.Atoi(string(item.Data)) // no value is 0
	return n
}

// stored returns the value that both keys of an actor must have.
func stored(t *testing.T, b *state.Block, id string) int {
	t.Helper()
	left, err := b.GetActorKey(t.Context(), "counter", id, "left")
	require.NoError(t, err)
	right, err := b.GetActorKey(t.Context(), "counter", id, "right")
	require.NoError(t, err)
	require.Equal(t, number(left), number(right), "a transaction was executed in part")
	return number(left)
}

// intercepted is the store of one host. next, if it is set, replaces the host's next write.
type intercepted struct {
	*state.Block
	next func(write func() error) error
}

func (i *intercepted) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	write := func() error { return i.Block.TransactActorKeys(ctx, actorType, id, operations) }
	if next := i.next; next != nil {
		i.next = nil
		return next(write)
	}
	return write()
}

// The host is paused after it has checked the owner key. Meanwhile the key is deleted and made again, and is written
// as often as before: where ETags count the writes, the old one would match.
func testPausedWriter(t *testing.T, b *state.Block) {
	t.Helper()
	ctx, host := t.Context(), &intercepted{Block: b}
	old := fenced.New(host).Activate("counter", "paused", placed)
	require.NoError(t, old.Transact(ctx, both(1)))
	third := fenced.New(b).Activate("counter", "paused", placed)
	host.next = func(write func() error) error {
		second := fenced.New(b).Activate("counter", "paused", placed)
		require.NoError(t, second.Transact(ctx, both(2)))
		require.NoError(t, second.Release(ctx))
		require.NoError(t, third.Transact(ctx, both(3)))
		err := write()
		require.Error(t, err, "the store itself refuses it")
		return err
	}
	require.ErrorIs(t, old.Transact(ctx, both(100)), fenced.ErrLost)
	require.Equal(t, 3, stored(t, b, "paused"))
	_, err := old.Get(ctx, "left")
	require.ErrorIs(t, err, fenced.ErrLost)

	require.NoError(t, old.Release(ctx))
	require.NoError(t, third.Transact(ctx, both(4)), "the old activation has left the owner key alone")
	require.NoError(t, third.Release(ctx))
	page, err := b.ListActorKeys(ctx, "counter", "paused", state.KeysRequest{Limit: 10})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"left", "right"}, page.Keys)
}

// The host is paused before its claim reaches the store.
func testLateClaim(t *testing.T, b *state.Block) {
	t.Helper()
	ctx, host, errMoved := t.Context(), &intercepted{Block: b}, errors.New("moved")
	var lease error
	old := fenced.New(host).Activate("counter", "late", func() error { return lease })
	successor := fenced.New(b).Activate("counter", "late", placed)
	host.next = func(write func() error) error {
		lease = errMoved
		require.NoError(t, successor.Transact(ctx, both(1)))
		return write()
	}
	_, err := old.Get(ctx, "left")
	require.ErrorIs(t, err, errMoved)
	require.NoError(t, successor.Transact(ctx, both(2)))
}

// Each host believes that it has the actor, and keeps the counter in memory.
func testRacingHosts(t *testing.T, b *state.Block) {
	t.Helper()
	const hosts, increments = 3, 15
	var acknowledged, unknown atomic.Int64
	var wg sync.WaitGroup
	for range hosts {
		wg.Go(func() {
			for done := 0; done < increments && t.Context().Err() == nil; {
				s := fenced.New(b).Activate("counter", "racing", placed)
				item, err := s.Get(t.Context(), "left")
				for n := number(item) + 1; err == nil && done < increments; n++ {
					if err = s.Transact(t.Context(), both(n)); err == nil {
						done++
						acknowledged.Add(1)
					} else if !errors.Is(err, fenced.ErrLost) {
						unknown.Add(1)
					}
				}
			}
		})
	}
	wg.Wait()
	require.InDelta(t, acknowledged.Load(), stored(t, b, "racing"), float64(unknown.Load()))
	require.GreaterOrEqual(t, int64(stored(t, b, "racing")), acknowledged.Load())
}

// history is a random sequence of steps of activations, none of which placement stops. Their writes are lost,
// lose their response, wait for other steps, or arrive long after they have failed.
type history struct {
	t      *testing.T
	block  *state.Block
	id     string
	random *rand.Rand

	alive   map[int]*activation
	created int
	late    []func() error // writes on their way
	value   int            // in the store
	values  int            // each write has its own
	counts  map[string]int
}

type activation struct {
	*fenced.State
	busy bool // a step of it waits
	// knows has the values that the store may have if nobody else has written. It is nil before the first read.
	knows []int
}

// faulty is the store of an activation in a history.
type faulty struct {
	*state.Block
	*history
	of *activation
}

var errNoResponse = errors.New("no response")

func (f faulty) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	knew := slices.Clone(f.of.knows)
	write := func() error {
		err := f.Block.TransactActorKeys(ctx, actorType, id, operations)
		if err == nil && len(operations) > 1 {
			assert.Contains(f.t, knew, f.value, "the store took a write that was based on an outdated value")
			assert.Contains(f.t, f.of.knows, number(state.Item{Data: operations[1].Value}), "a failed write was executed after a later step")
			f.value = number(state.Item{Data: operations[1].Value})
		}
		return err
	}
	switch f.random.IntN(10) {
	case 0:
		return errNoResponse
	case 1:
		_ = write()
		return errNoResponse
	case 2:
		f.late = append(f.late, write)
		return errNoResponse
	case 3, 4:
		for range f.random.IntN(6) {
			f.step()
		}
	}
	return write()
}

func testRandomHistory(t *testing.T, b *state.Block, seed uint64, counts map[string]int) {
	t.Helper()
	h := &history{t: t, block: b, id: fmt.Sprint("seed", seed), random: rand.New(rand.NewPCG(seed, 0)), alive: map[int]*activation{}, counts: counts}
	for range 120 {
		h.step()
	}
	for _, write := range h.late {
		_ = write()
	}
	require.Equal(t, h.value, stored(t, b, h.id))
}

func (h *history) step() {
	choice := h.random.IntN(12)
	if choice == 0 && len(h.late) > 0 {
		i := h.random.IntN(len(h.late))
		write := h.late[i]
		h.late = slices.Delete(h.late, i, i+1)
		_ = write()
		return
	}
	if len(h.alive) == 0 || choice == 1 {
		a := new(activation)
		a.State = fenced.New(faulty{h.block, h, a}).Activate("counter", h.id, placed)
		h.created++
		h.alive[h.created] = a
	}
	name := slices.Sorted(maps.Keys(h.alive))[h.random.IntN(len(h.alive))]
	a := h.alive[name]
	if a.busy {
		return
	}
	a.busy = true
	defer func() { a.busy = false }()
	var err error
	switch {
	case choice == 2:
		delete(h.alive, name)
		_ = a.Release(h.t.Context())
	case a.knows == nil || choice == 3:
		err = h.read(a)
	default:
		err = h.write(a)
	}
	if errors.Is(err, fenced.ErrLost) {
		h.counts["refused"]++
		delete(h.alive, name)
	}
}

func (h *history) read(a *activation) error {
	item, err := a.Get(h.t.Context(), "left")
	if err == nil && (a.knows == nil || slices.Contains(a.knows, number(item))) { // otherwise the app keeps what it remembers
		a.knows = []int{number(item)}
	}
	return err
}

func (h *history) write(a *activation) error {
	h.values++
	n := h.values
	a.knows = append(a.knows, n)
	err := a.Transact(h.t.Context(), both(n))
	if err == nil {
		h.counts["written"]++
		a.knows = []int{n}
		require.Equal(h.t, n, stored(h.t, h.block, h.id), "an acknowledged write is missing")
	}
	return err
}
