package state_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/in-memory"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	state.Drivers.Register("state.strained", func(l *slog.Logger) contrib.Store {
		return strained{library.NewInMemoryStateStore(telemetry.ForDriver(l)), time.Now().Add(90 * time.Second)}
	})
}

// strained is a driver that throttles all writes until a time, needs a second for each row, and refuses the key "bad".
type strained struct {
	contrib.Store

	until time.Time
}

func (s strained) Set(ctx context.Context, r *contrib.SetRequest) error {
	return s.BulkSet(ctx, []contrib.SetRequest{*r}, contrib.BulkStoreOpts{})
}

func (s strained) BulkSet(ctx context.Context, sets []contrib.SetRequest, o contrib.BulkStoreOpts) error {
	if time.Now().Before(s.until) {
		return errors.New("Operation timed out - received only 0 responses")
	}
	for _, set := range sets {
		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
		if set.Key == "app||bad" {
			return errors.New("a constraint is violated")
		}
	}
	return s.Store.BulkSet(ctx, sets, o)
}

func numberedBatch(n int) (batch []byte) {
	for i := range n {
		batch = stateapi.AppendRow(batch, &stateapi.Row{Key: fmt.Sprint(i), Value: []byte("v"), Expires: time.Now().Add(time.Hour)})
	}
	return batch
}

func TestImportAdaptsToAStrainedStore(t *testing.T) {
	for _, rows := range []int{10, 100} { // Only the first batch fits into one timeout.
		synctest.Test(t, func(t *testing.T) {
			target := newSide(t, "type=state.strained")
			require.Equal(t, rows, target.Import(statetest.Export{Batches: [][]byte{numberedBatch(rows)}}).Equal)
		})
	}
}

func TestImportNamesTheRowThatTheServerRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newSide(t, "type=state.strained")
		batch := stateapi.AppendRow(numberedBatch(40), &stateapi.Row{Key: "bad", Value: []byte("v")})
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, stateapi.RowsPath("s", stateapi.WriteRows), bytes.NewReader(batch))
		response := httptest.NewRecorder()
		httpapi.New(httpapi.Options{Routes: target.block.TransferRoutes(nil)}).ServeHTTP(response, request)
		require.Contains(t, response.Body.String(), `the key \"bad\": a constraint is violated`)
	})
}

func TestReplacingDeletesNoRowOfAnotherApp(t *testing.T) {
	for prefix, shared := range map[string]bool{"appid": false, "namespace": false, "none": true, "name": true, "word": true} {
		file := inNewFile(t)
		app := newSide(t, file, "keyPrefix="+prefix)
		app.set("kept", "1")
		app.setRow("cart", "1", "kept", "1")
		export := app.Export()
		app.set("later", "2")
		app.setRow("cart", "1", "later", "2")
		app.setRow(movedFlow, "order", "metadata", "\x10\x01")
		app.setRow("dapr.internal.other.app.workflow", "order", "history-000000", "theirs")
		neighbor := newSide(t, file, "app=app2", "keyPrefix="+prefix)
		neighbor.set("theirs", "theirs")
		neighbor.setRow("cart", "1", "later", "theirs")

		leftovers := app.Leftovers(export)
		counted := app.Send(stateapi.CountLeftovers, leftovers)
		require.Equal(t, 1+strings.Count(prefix, "appid"), counted.Unscoped, prefix)
		require.Equal(t, 1, counted.LeftoverWorkflows, prefix)
		require.Equal(t, counted, app.Send(stateapi.DeleteLeftovers, leftovers), prefix)
		require.Zero(t, app.Send(stateapi.CountLeftovers, leftovers).Leftovers, prefix)
		require.Equal(t, shared, app.get("later") != "", prefix)
		require.Empty(t, app.row("cart", "1", "later"), prefix)
		require.Equal(t, 2, app.Check(export).Equal, prefix)
		require.Equal(t, []string{"theirs", "theirs", "theirs"},
			[]string{neighbor.get("theirs"), neighbor.row("cart", "1", "later"), app.row("dapr.internal.other.app.workflow", "order", "history-000000")}, prefix)
	}
}

func TestATableStaysMarkedUntilAllItsComponentsAreImported(t *testing.T) {
	file := inNewFile(t)
	plain := component.Spec{Name: "plain", Type: "state.sqlite", Version: "v1", Metadata: map[string]string{"connectionString": strings.TrimPrefix(file, "connectionString=")}}
	first := newSide(t, file)
	open(t, first.block, plain)
	second := statetest.NewTransferClient(t, first.block.TransferRoutes(nil), plain.Name)
	first.Do(stateapi.Mark)
	second.Do(stateapi.Mark)
	first.Do(stateapi.Unmark)

	app := state.New(state.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	app.RefuseDuringImport(func() { t.Error("the app has no actor store") })
	open(t, app, plain)
	_, err := app.Get(t.Context(), plain.Name, state.GetRequest{Key: "k"})
	require.ErrorIs(t, err, state.ErrImporting)
	second.Do(stateapi.Unmark)
	require.False(t, second.Describe().Importing)
}

func TestAStoreWithoutActorsHidesItsNotes(t *testing.T) {
	app := newSide(t, "type=state.caseless")
	app.Do(stateapi.Mark)
	require.True(t, app.Describe().Importing)
	page, err := app.block.Keys(t.Context(), "s", state.KeysRequest{Limit: 10})
	require.NoError(t, err)
	require.Empty(t, page.Keys)
	require.Zero(t, app.Export())
}

func TestAListingNamesTheOtherNamespacesOfItsTable(t *testing.T) {
	file := inNewFile(t)
	app := newSide(t, file)
	app.setRow(movedFlow, "order", "history-000000", "ours")
	app.setRow("dapr.internal.workflows.app.workflow", "order", "history-000000", "theirs")
	for _, s := range []side{app, newSide(t, file, "namespace=actors"), newSide(t, file, "namespace=unrelated", "app=app2")} {
		require.NoError(t, s.block.NoteNamespace(t.Context()))
	}
	require.NoError(t, newSide(t, file, "namespace=jobs").block.SetSchedulerNote(t.Context(), "at:"))
	listing, err := app.Read(stateapi.ListKeys)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"workflows", "actors", "jobs"}, listing.Counts.OtherNamespaces)
}

func TestNotesFitATableThatTakesOnlyJSON(t *testing.T) {
	file := inNewFile(t)
	app := newSide(t, file)
	db, err := sql.Open("sqlite", strings.TrimPrefix(file, "connectionString=")+"&_pragma=busy_timeout(30000)")
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "CREATE TRIGGER objects BEFORE INSERT ON state WHEN new.value NOT LIKE '{%' BEGIN SELECT RAISE(ABORT, 'no object'); END")
	require.NoError(t, err)

	require.NoError(t, app.block.BeginImport(t.Context()))
	app.Do(stateapi.Mark)
	require.True(t, app.Describe().Importing)
	require.Equal(t, "ns", app.Describe().TableNamespace)
	created, err := app.block.ActorStoreID(t.Context())
	require.NoError(t, err)
	found, err := app.block.FindActorStoreID(t.Context())
	require.NoError(t, err)
	require.Equal(t, created, found)
	require.NoError(t, app.block.FinishImport(t.Context()))
	finished, err := app.block.ImportFinished(t.Context())
	require.NoError(t, err)
	require.NotZero(t, finished)
}
