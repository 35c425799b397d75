package sqlite

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/sqlite"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

var (
	seed   = flag.Uint64("seed", 1, "the seed of TestConcurrentWritersAgainstAModel")
	rounds = flag.Int("rounds", 40, "the writes of each of its writers")
)

type store interface {
	state.Store
	state.TransactionalStore
}

func open[S store](t *testing.T, s S, file string) S {
	t.Helper()
	md := properties(file + "?_pragma=synchronous(OFF)")
	md.Properties["busyTimeout"], md.Properties["timeout"] = "1m", "1m"
	require.NoError(t, s.Init(t.Context(), md))
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func newStore() *Store { return New(telemetry.ForDriver(telemetry.Discard())).(*Store) }

// newDriver returns what Dapr and released sidecars use.
func newDriver() *library.SQLiteStore {
	return library.NewSQLiteStateStore(telemetry.ForDriver(telemetry.Discard())).(*library.SQLiteStore)
}

// SQLite fails a write of these values. As on a full disk, it undoes either the statement or the whole transaction.
const aborts, rollsBack = -1, -2

func addFaults(t *testing.T, s *Store) {
	t.Helper()
	for value, how := range map[int]string{aborts: "ABORT", rollsBack: "ROLLBACK"} {
		for _, event := range []string{"INSERT", "UPDATE"} {
			_, err := s.db.ExecContext(t.Context(), fmt.Sprintf(
				`CREATE TRIGGER %[1]s_%[2]s AFTER %[2]s ON state WHEN new.value = '%[3]d' BEGIN SELECT RAISE(%[1]s, 'fault'); END`, how, event, value))
			require.NoError(t, err)
		}
	}
}

// outcome names the kind of a write's error.
func outcome(err error) string {
	switch {
	case err == nil:
		return "saved"
	case errors.As(err, new(*state.ETagError)):
		return "conflict"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return "failed"
}

// together makes the writes wait in their order, lets them run, and returns their outcomes.
func together(s *Store, writes ...func() error) []string {
	outcomes := make([]string, len(writes))
	s.writer <- struct{}{}
	for i, write := range writes {
		go func() { outcomes[i] = outcome(write()) }()
		synctest.Wait()
	}
	<-s.writer
	synctest.Wait()
	return outcomes
}

func TestWaitingWritesShareACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, newStore(), filepath.Join(t.TempDir(), "state.db"))
		save := func() error { return s.Set(t.Context(), &state.SetRequest{Key: "k", Value: 1}) }
		require.NoError(t, save())
		_, err := s.db.ExecContext(t.Context(), "PRAGMA wal_checkpoint(TRUNCATE)")
		require.NoError(t, err)

		writes := make([]func() error, maxGroupOperations+2)
		for i := range writes {
			writes[i] = save
		}
		for _, got := range together(s, writes...) {
			require.Equal(t, "saved", got)
		}
		var commits int // each adds the one page that it has changed to the log
		require.NoError(t, s.db.QueryRowContext(t.Context(), "PRAGMA wal_checkpoint").Scan(new(int), &commits, new(int)))
		require.Equal(t, 2, commits)
	})
}

func TestEachWriteOfACommitHasItsOwnResult(t *testing.T) {
	for _, last := range []int{1, aborts, rollsBack} {
		synctest.Test(t, func(t *testing.T) {
			s := open(t, newStore(), filepath.Join(t.TempDir(), "state.db"))
			addFaults(t, s)
			multi := func(ctx context.Context, operations ...state.TransactionalStateOperation) func() error {
				return func() error { return s.Multi(ctx, &state.TransactionalStateRequest{Operations: operations}) }
			}
			set := func(key string, value int) state.SetRequest { return state.SetRequest{Key: key, Value: value} }
			create := func(key string, value int) state.SetRequest {
				return state.SetRequest{Key: key, Value: value, Options: state.SetStateOption{Concurrency: state.FirstWrite}}
			}
			ctx := t.Context()
			want := []string{"canceled", "saved", "conflict", "conflict", "canceled", "saved", "saved"}
			values := map[string]string{"a": "1", "b": "", "c": "", "d": "5", "e": "1"}
			if last != 1 {
				want[6], values["e"] = "failed", ""
			}
			require.Equal(t, want, together(s,
				multi(endsUnnoticed{ctx}, set("c", 0)),
				multi(ctx, create("a", 1)),
				multi(ctx, create("a", 2), set("b", 2)),
				multi(ctx, set("b", 3), state.DeleteRequest{Key: "a"}, state.DeleteRequest{Key: "a", ETag: new("other")}),
				multi(endsUnnoticed{ctx}, set("c", 4)),
				multi(ctx, set("d", 4), state.DeleteRequest{Key: "d"}, create("d", 5)),
				multi(ctx, set("e", 1), set("f", last)),
			))
			for key, value := range values {
				got, err := s.Get(ctx, &state.GetRequest{Key: key})
				require.NoError(t, err)
				require.Equal(t, value, string(got.Data), key)
			}
		})
	}
}

// endsUnnoticed is a context that ends just when its write has left the queue.
type endsUnnoticed struct{ context.Context } //nolint:containedctx // it is a context

func (endsUnnoticed) Err() error { return context.Canceled }

// TestConcurrentWritersAgainstAModel has three users of one file, as three processes would be. Each writer has keys of
// its own, whose values it knows, and reads them through another user after each write. All increment one counter.
func TestConcurrentWritersAgainstAModel(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state.db")
	first := open(t, newStore(), file)
	addFaults(t, first)
	stores := []store{first, open(t, newStore(), file), open(t, newDriver(), file)}
	require.NoError(t, first.Set(t.Context(), &state.SetRequest{Key: "counter", Value: 0}))
	var (
		writers    errgroup.Group
		increments atomic.Int64
	)
	for n := range 16 {
		m := model{name: strconv.Itoa(n), random: rand.New(rand.NewPCG(*seed, uint64(n))), values: map[string]string{}, etags: map[string]string{}}
		own := stores[n%2]
		if n == 0 {
			own = stores[2]
		}
		writers.Go(func() error {
			for round := range *rounds {
				if err := errors.Join(m.write(t.Context(), own, n > 0), m.compare(t.Context(), stores[m.random.IntN(len(stores))]), increment(t.Context(), own, &increments)); err != nil {
					return fmt.Errorf("seed %d, writer %d, round %d: %w", *seed, n, round, err)
				}
			}
			return nil
		})
	}
	require.NoError(t, writers.Wait())
	got, err := first.Get(t.Context(), &state.GetRequest{Key: "counter"})
	require.NoError(t, err)
	require.Positive(t, increments.Load())
	require.Equal(t, strconv.FormatInt(increments.Load(), 10), string(got.Data))
}

func increment(ctx context.Context, s store, count *atomic.Int64) error {
	got, err := s.Get(ctx, &state.GetRequest{Key: "counter"})
	if err != nil {
		return err
	}
	n, _ := strconv.Atoi(string(got.Data)) // the count shows a wrong value
	switch err = s.Set(ctx, &state.SetRequest{Key: "counter", Value: n + 1, ETag: got.ETag}); outcome(err) {
	case "saved":
		count.Add(1)
	case "conflict":
		return nil
	}
	return err
}

// model is what one writer knows about its keys.
type model struct {
	name          string
	random        *rand.Rand
	values, etags map[string]string
}

const modelKeys = 3

func (m *model) key(n int) string { return m.name + "-" + strconv.Itoa(n) }

// write makes a random transaction, and checks its outcome.
func (m *model) write(ctx context.Context, s store, mayCancel bool) error {
	values, etags, want := maps.Clone(m.values), maps.Clone(m.etags), "saved"
	operations := make([]state.TransactionalStateOperation, 1+m.random.IntN(3))
	for i := range operations {
		var result string
		if operations[i], result = m.operation(values, etags); want == "saved" {
			want = result
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	canceled := mayCancel && m.random.IntN(4) == 0
	if canceled {
		time.AfterFunc(time.Duration(m.random.IntN(500))*time.Microsecond, cancel)
	}
	err := s.Multi(ctx, &state.TransactionalStateRequest{Operations: operations})
	switch got := outcome(err); {
	case got == "canceled" && canceled:
	case got != want:
		return errors.Join(fmt.Errorf("%+v is %s, not %s", operations, got, want), err)
	case got == "saved":
		m.values = values
	}
	return nil
}

// operation returns a random operation and its outcome, and applies it to values and etags.
func (m *model) operation(values, etags map[string]string) (state.TransactionalStateOperation, string) {
	key := m.key(m.random.IntN(modelKeys))
	set, conflict := state.SetRequest{Key: key}, false
	kind := m.random.IntN(12)
	switch condition := m.random.IntN(8); {
	case condition == 0:
		set.ETag, conflict = new("other"), true
	case condition < 3 && m.etags[key] != "":
		set.ETag, conflict = new(m.etags[key]), etags[key] == ""
	case condition == 3 && kind >= 3:
		set.Options.Concurrency, conflict = state.FirstWrite, values[key] != ""
	}
	delete(etags, key)
	number, result := m.random.IntN(1000), "saved"
	var operation state.TransactionalStateOperation
	switch {
	case kind < 3:
		operation = state.DeleteRequest{Key: key, ETag: set.ETag}
		delete(values, key)
	case kind == 3:
		set.Value, result = []int{aborts, rollsBack}[number%2], "failed"
	case kind < 8:
		set.Value, values[key] = number, strconv.Itoa(number)
	default:
		values[key] = "\x00\xff" + strconv.Itoa(number)
		set.Value, set.Metadata = []byte(values[key]), map[string]string{"ttlInSeconds": "3600"}
	}
	if operation == nil {
		operation = set
	}
	if conflict {
		result = "conflict"
	}
	return operation, result
}

// compare reads all keys, and learns their etags.
func (m *model) compare(ctx context.Context, s store) error {
	clear(m.etags)
	for n := range modelKeys {
		key := m.key(n)
		got, err := s.Get(ctx, &state.GetRequest{Key: key})
		if err != nil {
			return err
		}
		want := m.values[key]
		if expires := want != "" && want[0] == 0; string(got.Data) != want || expires != (got.Metadata != nil) {
			return fmt.Errorf("%s is %q with %v, not %q", key, got.Data, got.Metadata, want)
		}
		if got.ETag != nil {
			m.etags[key] = *got.ETag
		}
	}
	return nil
}

func TestRowsAreThoseOfTheDriver(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state.db")
	ours, theirs := open(t, newStore(), file), open(t, newDriver(), file)
	for _, value := range []any{[]byte{}, []byte("\x00\xff"), "<ü>", nil, map[string]int{"a": 1}} {
		for _, ttl := range []string{"", "-1", "0", "3600"} {
			var rows [2]string
			for i, s := range []store{ours, theirs} {
				require.NoError(t, s.Set(t.Context(), &state.SetRequest{Key: "k", Value: value, Metadata: map[string]string{"ttlInSeconds": ttl}}))
				require.NoError(t, ours.db.QueryRowContext(t.Context(), `SELECT concat_ws(' ', quote(value), quote(is_binary), length(etag), typeof(etag),
					length(update_time), length(expiration_time), unixepoch(expiration_time) - unixepoch(update_time)) FROM state`).Scan(&rows[i]))
				got, err := ours.Get(t.Context(), &state.GetRequest{Key: "k"})
				require.NoError(t, err)
				want, err := theirs.Get(t.Context(), &state.GetRequest{Key: "k"})
				require.NoError(t, err)
				require.Equal(t, want, got)
			}
			require.Equal(t, rows[1], rows[0])
		}
	}
}

func TestAnExpiredRowIsNoValue(t *testing.T) {
	s := open(t, newStore(), ":memory:")
	_, err := s.db.ExecContext(t.Context(), `INSERT INTO state (key, value, is_binary, etag, expiration_time) VALUES ('k', '1', 0, 'old', '2020-01-02 03:04:05')`)
	require.NoError(t, err)
	got, err := s.Get(t.Context(), &state.GetRequest{Key: "k"})
	require.NoError(t, err)
	require.Zero(t, *got)
	require.Equal(t, "conflict", outcome(s.Set(t.Context(), &state.SetRequest{Key: "k", Value: 2, ETag: new("old")})))
	require.NoError(t, s.Set(t.Context(), &state.SetRequest{Key: "k", Value: 3, Options: state.SetStateOption{Concurrency: state.FirstWrite}}))
	got, err = s.Get(t.Context(), &state.GetRequest{Key: "k"})
	require.NoError(t, err)
	require.Equal(t, "3", string(got.Data))
	require.Empty(t, got.Metadata)
}
