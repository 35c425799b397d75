package statetest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// encryptedActors tests that the database keeps envelopes unchanged, also in place of JSON, and has no clear row.
func (s *suite) encryptedActors(t *testing.T) {
	block := state.New(state.Options{AppID: "sealed", Namespace: "ns", Rules: Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	spec := s.withPrefix("appid")
	spec.Metadata["actorStateStore"], spec.Metadata["encryptActorState"] = "true", "true"
	spec.Metadata["primaryEncryptionKey"] = strings.Repeat("5e", 32)
	spec.SecretKeys = map[string]string{"primaryEncryptionKey": "key"}
	(&suite{block: block}).open(t, spec)

	workflow := reservedactor.Type("ns", "sealed", reservedactor.Workflow)
	rows := []struct {
		actorType string
		state.SaveRequest
	}{
		{"cart", state.SaveRequest{Key: "json", Value: []byte(`{"b": 1, "a": 2.50}`), JSON: true}},
		{"cart", state.SaveRequest{Key: "typed", Value: []byte(`[1]`), JSON: true, Condition: state.Condition{Metadata: map[string]string{"contentType": "application/json"}}}},
		{workflow, state.SaveRequest{Key: "history-000000", Value: []byte("\x08\x00\xff")}},
		{workflow, state.SaveRequest{Key: "metadata", Value: []byte("\x10\x01"), Condition: state.Condition{Concurrency: contrib.FirstWrite}}},
	}
	var fenceETag string
	for _, row := range rows {
		write := state.Operation{Type: "upsert", SaveRequest: row.SaveRequest}
		if row.Key == "metadata" {
			write.NewETag = &fenceETag
		}
		noError(t, block.TransactActorKeys(t.Context(), row.actorType, "1", []state.Operation{write}))
	}
	if s.has(KeyLists) {
		if usage := keyUsage(t, block, true); !usage.Count.Complete || usage.Count.Clear > 0 || usage.Keys[0].Rows < len(rows)-1 {
			t.Errorf("the rows by key are %+v and %+v, want all but the metadata encrypted", usage.Keys, *usage.Count)
		}
	}
	for _, row := range rows {
		items, err := block.GetActorKeys(t.Context(), row.actorType, "1", []string{row.Key})
		noError(t, err)
		item, err := block.GetActorKey(t.Context(), row.actorType, "1", row.Key)
		noError(t, err)
		if !bytes.Equal(item.Data, row.Value) || !bytes.Equal(items[0].Data, row.Value) {
			t.Errorf("%s is %q, and in a bulk read %q, want %q", row.Key, item.Data, items[0].Data, row.Value)
		}
		// The ETag says that the instance is marked for older sidecars, so the next write needs it whole.
		if row.Key == "metadata" && fenceETag != "" && fenceETag != item.ETag {
			t.Errorf("the write of the metadata has reported the ETag %q, and a read gives %q", fenceETag, item.ETag)
		}
		remove := state.SaveRequest{Key: row.Key, Condition: state.Condition{ETag: item.ETag}}
		noError(t, block.TransactActorKeys(t.Context(), row.actorType, "1", []state.Operation{{Type: "delete", SaveRequest: remove}}))
	}
}

// keyUsage returns the keys of a block's only store, and with count the rows that need each.
func keyUsage(t *testing.T, block *state.Block, count bool) stateapi.StoreKeys {
	t.Helper()
	response := httptest.NewRecorder()
	for _, route := range block.Routes() {
		if route.Path == stateapi.KeyUsagePath {
			noError(t, route.Handler(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, stateapi.KeyUsagePath+"?count="+strconv.FormatBool(count), http.NoBody)))
		}
	}
	var stores []stateapi.StoreKeys
	noError(t, json.Unmarshal(response.Body.Bytes(), &stores))
	return stores[0]
}
