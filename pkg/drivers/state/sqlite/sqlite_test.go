package sqlite

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func properties(connectionString string) state.Metadata {
	return state.Metadata{Base: metadata.Base{Properties: map[string]string{"ConnectionString": connectionString}}}
}

func TestMissingDirectory(t *testing.T) {
	s := New(telemetry.ForDriver(telemetry.Discard()))
	missing := filepath.Join(t.TempDir(), "missing")
	err := s.Init(t.Context(), properties("file:"+filepath.Join(missing, "state.db")+"?_pragma=synchronous(NORMAL)"))
	require.ErrorContains(t, err, "the directory "+missing+" of metadata connectionString does not exist")
	require.NoError(t, s.Close())
}

func TestDirectory(t *testing.T) {
	for connection, want := range map[string]string{
		"state.db": ".", "data/state.db": "data", "file:data/with%20space/state.db?mode=rw": "data/with space",
		":memory:": "", "file::memory:?cache=shared": "", "file:///data/state.db": "/data", "file://host/state.db": "", "%zz": "", "": "",
	} {
		require.Equal(t, filepath.FromSlash(want), dir(properties(connection)), connection)
	}
}

func TestTemporaryDataStaysInMemoryByDefault(t *testing.T) {
	const inFiles, inMemory = 1, 2
	for options, want := range map[string]int{"": inMemory, "?_pragma=synchronous(NORMAL)": inMemory, "?_pragma=TEMP_STORE(FILE)": inFiles} {
		s := newStore()
		require.NoError(t, s.Init(t.Context(), properties(filepath.Join(t.TempDir(), "state.db")+options)))
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		var got int
		require.NoError(t, s.db.QueryRowContext(t.Context(), "PRAGMA temp_store").Scan(&got))
		require.Equal(t, want, got, options)
	}
}

func TestCommitsAreSyncedByDefault(t *testing.T) {
	s := newStore()
	require.NoError(t, s.Init(t.Context(), properties(filepath.Join(t.TempDir(), "state.db"))))
	defer s.Close()
	const extra = 3
	for pragma, want := range map[string]int{"synchronous": extra, "fullfsync": 1} {
		var got int
		require.NoError(t, s.db.QueryRowContext(t.Context(), "PRAGMA "+pragma).Scan(&got))
		require.Equal(t, want, got, pragma)
	}
}

func TestNoDefaultOverridesTheConnectionString(t *testing.T) {
	for options, tt := range map[string]struct{ pragma, want string }{
		"_pragma=temp%5Fstore%3D1":        {"temp_store", "1"},
		"_pragma=synchronous(OFF)":        {"synchronous", "0"},
		"_pragma=fullfsync(OFF)":          {"fullfsync", "0"},
		"_sync=NORMAL":                    {"synchronous", "1"},
		"_busy_timeout=9000":              {"busy_timeout", "9000"},
		"_timeout=0":                      {"busy_timeout", "0"},
		"_journal_mode=TRUNCATE":          {"journal_mode", "truncate"},
		"_journal=MEMORY":                 {"journal_mode", "memory"},
		"_pragma=cache_size(-100)":        {"cache_size", "-100"},
		"_pragma=locking_mode(EXCLUSIVE)": {"locking_mode", "exclusive"},
		"mode=memory&cache=shared":        {"journal_mode", "memory"},
	} {
		file := filepath.Join(t.TempDir(), "state.db")
		t.Run(options, func(t *testing.T) {
			s := newStore()
			require.NoError(t, s.Init(t.Context(), properties(file+"?"+options)))
			defer s.Close()
			require.NoError(t, s.Set(t.Context(), &state.SetRequest{Key: "k", Value: 1}))
			var got string
			require.NoError(t, s.db.QueryRowContext(t.Context(), "PRAGMA "+tt.pragma).Scan(&got))
			require.Equal(t, tt.want, got)
		})
	}
}

func TestCanceledWhileWaitingForOtherWrites(t *testing.T) {
	s := New(telemetry.ForDriver(telemetry.Discard())).(*Store)
	require.NoError(t, s.Init(t.Context(), properties(filepath.Join(t.TempDir(), "state.db"))))
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	s.writer <- struct{}{} // as during another write
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, s.Set(ctx, &state.SetRequest{Key: "k", Value: 1}), context.Canceled)
	require.ErrorIs(t, s.Delete(ctx, &state.DeleteRequest{Key: "k"}), context.Canceled)
	require.ErrorIs(t, s.Multi(ctx, &state.TransactionalStateRequest{}), context.Canceled)
	<-s.writer
	require.NoError(t, s.Set(t.Context(), &state.SetRequest{Key: "k", Value: 1}))
}

// cancelling ends a context when the driver logs a step of its migration.
type cancelling struct {
	logger.Logger
	cancel func()
}

func (l cancelling) Infof(string, ...any) { l.cancel() }

func TestATimeOutDuringTheMigrationLeavesNoLock(t *testing.T) {
	file, log := properties(filepath.Join(t.TempDir(), "state.db")), telemetry.ForDriver(telemetry.Discard())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first, second := New(cancelling{log, cancel}), New(log)
	_ = first.Init(ctx, file)
	defer first.Close()
	require.Error(t, ctx.Err())
	require.NoError(t, second.Init(t.Context(), file))
	defer second.Close()
	require.NoError(t, second.Set(t.Context(), &state.SetRequest{Key: "k", Value: 1}))
}

func TestNextETag(t *testing.T) {
	s := open(t, newStore(), ":memory:")
	require.Empty(t, s.NextETag("old", nil))
	etag, seen, seeded := "", map[string]bool{}, s.UniqueETags()
	for range 3 {
		require.NoError(t, s.Set(t.Context(), &state.SetRequest{
			Key: "k", Value: 1, ETag: new(etag), Metadata: seeded, Options: state.SetStateOption{Concurrency: state.FirstWrite},
		}))
		got, err := s.Get(t.Context(), &state.GetRequest{Key: "k"})
		require.NoError(t, err)
		etag = s.NextETag(etag, seeded)
		require.Equal(t, etag, *got.ETag)
		seen[etag] = true
	}
	require.Len(t, seen, 3, "the ETag changes even if the seed does not")
	require.NotContains(t, seen, s.NextETag("", s.UniqueETags()), "a key that is created again has other ETags")
}
