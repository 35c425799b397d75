package statetest

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// snapshot checks that a live export has the rows of one moment, and that the app can write meanwhile.
func (s *suite) snapshot(t *testing.T) {
	if !NewTransferClient(t, s.block.TransferRoutes(nil), s.store).Describe().Snapshots {
		return
	}
	appID := "live_" + strings.ToLower(rand.Text()[:6]) // The database may have the rows of an earlier run.
	block := state.New(state.Options{AppID: appID, Namespace: "ns", Rules: Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	app := &suite{block: block, store: s.store, lacks: s.lacks}
	spec := s.withPrefix("namespace") // Values and actors then need a query each.
	spec.Metadata["actorStateStore"] = "true"
	app.open(t, spec)
	client := NewTransferClient(t, block.TransferRoutes(nil), s.store)
	rows := app.rowsToTransfer(appID)
	client.Import(oneBatch(rows))

	client.TakeSnapshot()
	app.save(t, "text", `{"newer":true}`)
	app.save(t, "added", "1")
	noError(t, block.TransactActorKeys(t.Context(), "cart", "1", []state.Operation{{Type: "delete", SaveRequest: state.SaveRequest{Key: "items"}}}))
	file, err := client.Read(stateapi.ReadSnapshot)
	noError(t, err)
	s.wantExport(t, file, rows)
	if got := file.Counts.Values + file.Counts.ActorRows; got != len(rows) {
		t.Errorf("the snapshot has %d rows, want %d", got, len(rows))
	}
}
