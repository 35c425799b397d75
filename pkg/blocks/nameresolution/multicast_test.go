package nameresolution

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/stretchr/testify/require"
)

func TestARefusedQueryIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := newLocal(slog.New(slog.NewTextHandler(&log, nil)))
		r.browse = func(context.Context, string, []string, func(string)) error { return errors.New("no route to host") }
		for range 2 {
			_, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "orders"})
			require.ErrorIs(t, err, errNotFound)
		}
		synctest.Wait()
		require.Equal(t, 1, strings.Count(log.String(), "no route to host"))
		require.Contains(t, log.String(), "Local Network")
	})
}
