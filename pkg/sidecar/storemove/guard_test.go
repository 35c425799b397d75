package storemove_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/sidecar/storemove"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// Production often runs in the namespace default, and only staging has a name.
func TestAnAppWithItsOwnSchedulerNotesItsNamespace(t *testing.T) {
	for _, namespace := range []string{"default", "production"} {
		atSite(t, func(t *testing.T, s *site) {
			t.Helper()
			app := storemove.App{Namespace: namespace, ID: "shop", States: s.states, Scheduler: s.client()}
			go storemove.NewGuard(app, storemove.GuardOptions{Log: telemetry.Discard()}).Work(t.Context())
			app.Scheduler.HandleReminders([]string{"Cart"}, nil)
			time.Sleep(time.Second)
			// The note is named after the namespace of the site's block.
			note, err := lastDriver.Get(t.Context(), &contrib.GetRequest{Key: "shop||dapr.internal.store||store||namespace-v1-default"})
			require.NoError(t, err)
			require.NotEmpty(t, note.Data, namespace)
		})
	}
}

// refusing is a store that refuses each write with err.
type refusing struct {
	transactional

	err    error
	writes *atomic.Int64
}

type transactional interface {
	contrib.Store
	contrib.TransactionalStore
}

func (r refusing) Set(context.Context, *contrib.SetRequest) error {
	r.writes.Add(1)
	return r.err
}

func TestANamespaceThatCannotBeNotedIsAWarning(t *testing.T) {
	for class, isRetried := range map[errclass.Class]bool{errclass.Mistake: false, errclass.Fault: true} {
		var writes atomic.Int64
		wrapDriver = func(s contrib.Store) contrib.Store {
			return refusing{s.(transactional), class.Mark(errors.New("refused")), &writes}
		}
		atSite(t, func(t *testing.T, s *site) {
			t.Helper()
			wrapDriver = nil
			var log lockedbuffer.Buffer
			app := storemove.App{Namespace: "default", ID: "shop", States: s.states, Scheduler: s.client()}
			go storemove.NewGuard(app, storemove.GuardOptions{Log: slog.New(slog.NewTextHandler(&log, nil))}).Work(t.Context())
			app.Scheduler.HandleReminders([]string{"Cart"}, nil)
			time.Sleep(time.Minute)
			before := writes.Load()
			time.Sleep(time.Hour)
			require.Equal(t, isRetried, writes.Load() > before, class)
			require.Equal(t, 1, strings.Count(log.String(), "cannot note the namespace"), class)
		})
	}
}
