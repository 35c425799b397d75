package state_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	for name, hangs := range map[string]bool{"state.slowmark": true, "state.deniedmark": false} {
		state.Drivers.Register(name, func(l *slog.Logger) contrib.Store {
			return hiddenMark{inmemory.New(telemetry.ForDriver(l)), time.Now(), hangs}
		})
	}
}

// hiddenMark is a driver that has the mark of an import for ten minutes, but cannot read it in the first three.
type hiddenMark struct {
	contrib.Store

	opened time.Time
	hangs  bool
}

func (s hiddenMark) Get(ctx context.Context, r *contrib.GetRequest) (*contrib.GetResponse, error) {
	switch age := time.Since(s.opened); {
	case !strings.HasSuffix(r.Key, "import-v1"), age > 10*time.Minute:
		return s.Store.Get(ctx, r)
	case age > 3*time.Minute:
		return &contrib.GetResponse{Data: []byte("at:2026-01-01T00:00:00Z")}, nil
	case s.hangs:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return nil, errors.New("access denied")
}

func TestAMarkThatCannotBeReadIsReadAgain(t *testing.T) {
	for _, driver := range []string{"state.slowmark", "state.deniedmark"} {
		synctest.Test(t, func(t *testing.T) {
			app := state.New(state.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
			app.RefuseDuringImport(func() { t.Error("the app has no actor store") })
			open(t, app, component.Spec{Name: "s", Type: driver, Version: "v1"})
			go app.FollowActorStore(t.Context(), nil)
			getAfter := func(d time.Duration) error {
				time.Sleep(d)
				_, err := app.Get(t.Context(), "s", state.GetRequest{Key: "k"})
				return err
			}
			if driver == "state.slowmark" {
				require.ErrorContains(t, getAfter(0), "responds too slowly")
				require.ErrorIs(t, getAfter(3*time.Minute+11*time.Second), state.ErrImporting)
			} else {
				require.NoError(t, getAfter(0))
			}
			require.ErrorIs(t, getAfter(5*time.Minute), state.ErrImporting)
			require.NoError(t, getAfter(8*time.Minute))
			synctest.Wait() // The library's Close deadlocks with a cleanup that is due at the same instant.
		})
	}
}
