package schedulerapi

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type notes map[string]string

func (n notes) Note(_ context.Context, key string) (string, error) { return n[key], nil }

func (n notes) SetNote(_ context.Context, key, value string) error {
	n[key] = value
	return nil
}

type nobody struct{}

func (nobody) Recovering(string, string) {}

func (nobody) Recovered(context.Context, string, string, time.Time) {}

func TestARestoreIsALossForSidecarsButNotForBackups(t *testing.T) {
	h := handlers{notes: notes{CreatedNote: "2030-01-01T00:00:00Z", RestoredNote: "2030-01-02T00:00:00Z"}, observer: nobody{}}
	state, err := h.check(t.Context(), ScopedApp{Namespace: "shop", AppID: "cart"})
	require.NoError(t, err)
	require.Equal(t, []int{1, 2}, []int{state.Founded.Day(), state.Created.Day()})
}

func TestAnAppHasOneNoteOfLimitedSize(t *testing.T) {
	stored, created := notes{}, time.Now()
	h := handlers{notes: stored, observer: nobody{}}
	app := func(scope string) ScopedApp {
		return ScopedApp{Namespace: "shop", AppID: "cart", Scope: scope}
	}
	report := func(scope string) error {
		_, err := h.done(t.Context(), Recovered{ScopedApp: app(scope), Created: created})
		return err
	}
	recovered := func(scope string) bool {
		state, err := h.check(t.Context(), app(scope))
		require.NoError(t, err)
		return state.Recovered
	}
	for i := range 100 {
		require.NoError(t, report(strconv.Itoa(i)))
	}
	keys := slices.Collect(maps.Keys(stored))
	require.Len(t, keys, 1)
	require.True(t, strings.HasPrefix(keys[0], NotesOf("shop")))
	require.Equal(t, codes.InvalidArgument, status.Code(report(strings.Repeat("x", maxScope+1))))

	stored[CreatedNote] = created.Format(time.RFC3339Nano)
	for range maxScopes {
		require.NoError(t, report("99"))
	}
	require.True(t, recovered("99"))
	require.True(t, recovered(strconv.Itoa(100-maxScopes)))
	require.False(t, recovered(strconv.Itoa(99-maxScopes)))
	require.False(t, recovered(""))

	created = created.Add(time.Hour)
	stored[CreatedNote] = created.Format(time.RFC3339Nano)
	require.False(t, recovered("99"))
	require.NoError(t, report(""))
	require.True(t, recovered(""))
	require.False(t, recovered("99"), "it has recovered from an earlier loss")
}
