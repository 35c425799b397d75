package state_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/in-memory"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	state.Drivers.Register("state.caseless", func(l *slog.Logger) contrib.Store {
		return caseless{library.NewInMemoryStateStore(telemetry.ForDriver(l)).(*library.InMemoryStore)}
	})
}

// caseless is a driver without features, which says that it ignores the case of keys.
type caseless struct{ *library.InMemoryStore }

func (caseless) Features() []contrib.Feature { return nil }
func (caseless) FoldsKeys() bool             { return true }
func (caseless) FoldKey(key string) string   { return strings.ToLower(key) }

const (
	movedFlow = "dapr.internal.ns.app.workflow"
	sourceKey = "primaryEncryptionKey=00112233445566778899aabbccddeeff"
	targetKey = "primaryEncryptionKey=ffeeddccbbaa99887766554433221100"
	sealing   = "encryptActorState=true"
)

// side is the source or the target of a transfer.
type side struct {
	*statetest.TransferClient
	t     *testing.T
	block *state.Block
}

// newSide opens the actor store "s" with settings of the form NAME=VALUE. These may also name the app, the namespace and
// the type. A store with a connectionString is SQLite.
func newSide(t *testing.T, settings ...string) side {
	t.Helper()
	metadata := map[string]string{"app": "app", "namespace": "ns", "type": "state.in-memory", "actorStateStore": "true"}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		metadata[name] = value
	}
	if metadata["connectionString"] != "" {
		metadata["type"] = "state.sqlite"
	}
	b := state.New(state.Options{AppID: metadata["app"], Namespace: metadata["namespace"], Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	open(t, b, component.Spec{Name: "s", Type: metadata["type"], Version: "v1", Metadata: metadata, SecretKeys: map[string]string{"primaryEncryptionKey": "key"}})
	return side{statetest.NewTransferClient(t, b.TransferRoutes(nil), "s"), t, b}
}

func inNewFile(t *testing.T) string {
	t.Helper()
	return "connectionString=file:" + filepath.Join(t.TempDir(), "state.db") + "?_pragma=synchronous(OFF)"
}

func (s side) set(key, value string) {
	s.t.Helper()
	require.NoError(s.t, s.block.Save(s.t.Context(), "s", []state.SaveRequest{{Key: key, Value: []byte(value)}}))
}

func (s side) get(key string) string {
	s.t.Helper()
	return string(get(s.t, s.block, "s", key).Data)
}

func (s side) setRow(actorType, id, key, value string) {
	s.t.Helper()
	write := state.Operation{Type: "upsert", SaveRequest: state.SaveRequest{Key: key, Value: []byte(value)}}
	require.NoError(s.t, s.block.TransactActorKeys(s.t.Context(), actorType, id, []state.Operation{write}))
}

func (s side) row(actorType, id, key string) string {
	s.t.Helper()
	item, err := s.block.GetActorKey(s.t.Context(), actorType, id, key)
	require.NoError(s.t, err)
	return string(item.Data)
}

func TestTransferBetweenAllKeyPrefixes(t *testing.T) {
	prefixes := []string{"appid", "none", "name", "namespace", "word"}
	for _, from := range prefixes {
		file := inNewFile(t)
		source, neighbor := newSide(t, file, "keyPrefix="+from), newSide(t, file, "app=app2")
		neighbor.set("k", "theirs")
		neighbor.setRow("cart", "1", "k", "theirs")
		keys := []string{"k", "K", "k\x00", "k\x00x", "\xff\xfe", "|k"}
		for _, key := range keys {
			source.set(key, "of "+key)
		}
		source.set("empty", "")
		source.setRow("cart", "1", "a||b", "tea")
		export := source.Export()
		require.Equal(t, stateapi.RowCounts{Values: len(keys) + 1, ActorRows: 1}, export.Counts, from)
		require.Equal(t, len(keys)+2, source.Check(export).Equal)
		for _, to := range prefixes {
			target := newSide(t, "keyPrefix="+to)
			target.Import(export)
			for _, key := range keys {
				require.Equal(t, "of "+key, target.get(key), "from %s to %s", from, to)
			}
			require.Equal(t, "tea", target.row("cart", "1", "a||b"))
			require.Equal(t, export.Counts, target.Export().Counts)
		}
	}
}

func TestExportHasEachRowOnceInBoundedBatches(t *testing.T) {
	values := make([]state.SaveRequest, 2100)
	for i := range values {
		values[i] = state.SaveRequest{Key: fmt.Sprint(i), Value: []byte("small")}
		if i%700 == 0 {
			values[i].Value = make([]byte, 600<<10)
		}
	}
	for _, source := range []side{newSide(t), newSide(t, inNewFile(t))} {
		require.NoError(t, source.block.Save(t.Context(), "s", values))
		export := source.Export()
		require.Len(t, export.Batches, 3)
		require.Equal(t, len(values), export.Counts.Values)
		require.Equal(t, len(values), newSide(t).Send(stateapi.WriteRows, export).Missing)
	}
}

func TestExportLeavesWhatBelongsToTheStore(t *testing.T) {
	file := inNewFile(t)
	source := newSide(t, file)
	_, err := source.block.ActorStoreID(t.Context())
	require.NoError(t, err)
	source.set("outbox-00000000-0000-0000-0000-000000000000", `"database v1 abc"`)
	source.set("outbox-00000000-0000-0000-0000-000000000001", `"saved"`)
	source.set("outbox-00000000-0000-0000-0000-000000000002", `"refused"`)
	source.set("outbox-00000000-0000-0000-0000-000000000003", `"the app's own"`)
	source.setRow("cart", "a||b", fenced.OwnerKey, `{"version":1,"token":"x"}`)
	source.setRow("cart", "1", fenced.OwnerKey+"{app||cart||1||items}", `{"version":1,"token":"x"}`)
	source.setRow("dapr.internal.other.app.workflow", "1", "metadata", "\x10\x01")
	source.setRow("dapr.internal.ns.app.unknown", "1", "row", "moves")
	require.Equal(t, stateapi.RowCounts{Values: 2, PendingOutbox: 1, ActorRows: 1, OtherNamespaceRows: 1}, source.Export().Counts)

	counts := newSide(t, file, "actorStateStore=false").Export().Counts
	require.Zero(t, counts.ActorRows)
	require.Positive(t, counts.SkippedActorRows)
}

func TestTransferKeepsACommittedJournal(t *testing.T) {
	source, target := newSide(t, sourceKey, sealing), newSide(t, sourceKey)
	const journal = "__dapr_journal{app||cart||1||__dapr_owner}"
	source.setRow("cart", "1", "key", "old")
	source.setRow("cart", "1", journal, `{"version":1,"operations":[{"type":"upsert","key":"a2V5","value":"bmV3"}]}`)
	source.setRow("cart", "1", fenced.OwnerKey, `{"version":2,"token":"x","journal":"`+journal+`"}`)
	target.Import(source.Export())
	item, err := fenced.New(target.block).Activate("cart", "1", func() error { return nil }).Get(t.Context(), "key")
	require.NoError(t, err)
	require.Equal(t, "new", string(item.Data))
}

func TestTransferOfEncryptedRows(t *testing.T) {
	file := inNewFile(t)
	before, source := newSide(t, file), newSide(t, file, sourceKey, sealing)
	before.set("old", "abcd||secret")
	before.setRow("cart", "1", "old", "secret")
	before.setRow("cart", "1", "escaped", "\x00\xffsealed secret")
	before.setRow(movedFlow, "1", "metadata", "\x10\x01")
	inClear := before.Export()
	source.set("new", "secret")
	source.setRow(movedFlow, "1", "history-000000{app||"+movedFlow+"||1||metadata}", "secret")
	export := source.Export()
	require.NotContains(t, string(bytes.Join(export.Batches, nil)), "secret")

	for _, lacking := range []side{newSide(t), newSide(t, targetKey)} {
		result := lacking.Check(export)
		require.Equal(t, 5, result.Refused)
		for _, refusal := range result.Refusals {
			require.Contains(t, refusal, "oldEncryptionKeys")
		}
	}

	const renamed = "dapr.internal.prod.app.workflow"
	target := newSide(t, sourceKey, "namespace=prod")
	target.Import(export)
	require.Equal(t, "abcd||secret", target.get("old"))
	require.Equal(t, "secret", target.get("new"))
	require.Equal(t, "\x00\xffsealed secret", target.row("cart", "1", "escaped"))
	require.Equal(t, "secret", target.row(renamed, "1", "history-000000{app||"+renamed+"||1||metadata}"))
	require.Equal(t, 6, target.Check(source.Export()).Equal, "other nonces are no difference")

	file = inNewFile(t)
	encrypting := newSide(t, file, targetKey, sealing)
	encrypting.Import(inClear)
	require.Equal(t, "abcd||secret", encrypting.get("old"))
	require.Equal(t, "secret", encrypting.row("cart", "1", "old"))
	require.NotContains(t, string(bytes.Join(newSide(t, file).Export().Batches, nil)), "secret")
	metadata, err := encrypting.block.GetActorKey(t.Context(), movedFlow, "1", "metadata")
	require.NoError(t, err)
	require.Contains(t, metadata.ETag, "sealed:", "older sidecars must leave the instance alone")

	_, err = newSide(t, file, sourceKey).TryExport()
	require.ErrorContains(t, err, `cannot export the key "old"`)
}

func TestImportNeverMixesTwoVersionsOfAnActor(t *testing.T) {
	source, target := newSide(t), newSide(t)
	source.setRow("cart", "1", "items", "tea")
	source.setRow(movedFlow, "a||1", "metadata", "\x10\x01")
	export := source.Export()
	target.setRow("cart", "1", "items", "coffee")
	target.setRow("cart", "1", fenced.OwnerKey, `{"version":1}`)
	target.setRow("cart", "2", "items", "another actor")
	target.setRow(movedFlow, "a||2", "metadata", "\x10\x01")
	target.Import(export)
	require.Equal(t, "tea", target.row("cart", "1", "items"))

	target.setRow("cart", "1", "coupon", "10")
	target.setRow(movedFlow, "a||1", "customStatus", "paid")
	result := target.Check(export)
	require.Equal(t, 2, result.Refused)
	require.Contains(t, result.Refusals[0], `key "coupon" of "cart||1": the store has this row of another version`)
}

func TestImportCountsMissingRowsWithoutANamespace(t *testing.T) {
	file := statetest.ExportOf(stateapi.Row{Key: "deleted", Value: []byte("v")})
	require.Equal(t, 1, newSide(t).Check(file).MissingUnscoped)
	require.Zero(t, newSide(t, "keyPrefix=own").Check(file).MissingUnscoped)
}

func TestImportComparesExpiry(t *testing.T) {
	target := newSide(t)
	target.set("stays", "v")
	result := target.Send(stateapi.WriteRows, statetest.ExportOf(
		stateapi.Row{Key: "stays", Value: []byte("v"), Expires: time.Now().Add(time.Hour)},
		stateapi.Row{Key: "gone", Value: []byte("v"), Expires: time.Now().Add(-time.Second)},
	))
	require.Equal(t, stateapi.RowsResult{Expired: 1, Different: 1, Unscoped: 1, DifferentKeys: []string{`key "stays"`}}, result)
	require.Empty(t, target.get("gone"))
}

func TestImportSaysWhatAStoreCannotHold(t *testing.T) {
	type rows = []stateapi.Row
	for want, tc := range map[string]struct {
		setting string
		rows    rows
	}{
		"need transactions":     {"type=state.caseless", rows{{Actor: "cart||1", Key: "k"}}},
		"has no time to live":   {"type=state.caseless", rows{{Key: "k", Expires: time.Now().Add(time.Hour)}}},
		"differs only in case":  {"type=state.caseless", rows{{Key: "k"}, {Key: "k"}, {Key: "K"}}},
		`"HAD": the store`:      {"type=state.caseless", rows{{Key: "HAD"}}},
		"at most 10 bytes":      {"type=state.short", rows{{Key: "123456"}}},
		"not that of actors":    {"actorStateStore=false", rows{{Actor: "cart||1", Key: "k"}}},
		"needs a prefix":        {"keyPrefix=none", rows{{}}},
		`"other||k": no export`: {"keyPrefix=none", rows{{Key: "other||k"}}},
		"no export has":         {"app=app", rows{{Actor: "dapr.internal.store||store", Key: "id-v1"}}},
		"of another app":        {"app=other", rows{{Actor: movedFlow + "||1", Key: "metadata"}}},
		"in several partitions": {"app=app", rows{{Key: "k", Partition: "a"}, {Key: "k", Partition: "b"}}},
	} {
		target := newSide(t, tc.setting)
		target.set("had", "v")
		result := target.Check(statetest.ExportOf(tc.rows...))
		require.Equal(t, 1, result.Refused, want)
		require.Contains(t, result.Refusals[0], want)
	}

	routes := newSide(t).block.TransferRoutes(func(instance, key string, value []byte) error {
		return errors.New(instance + " " + key + " " + string(value))
	})
	certificate := stateapi.Row{Actor: movedFlow + "||1", Key: "sigcert-000000{tag}", Value: []byte("foreign")}
	require.Contains(t, statetest.NewTransferClient(t, routes, "s").Check(statetest.ExportOf(certificate)).Refusals[0], ": 1 sigcert-000000 foreign")
}

func TestTransferRoutesAreGuarded(t *testing.T) {
	b := newSide(t).block
	server := httpapi.New(httpapi.Options{Routes: b.TransferRoutes(nil), Token: "token"})
	for _, route := range b.TransferRoutes(nil) {
		path := strings.Replace(route.Path, "{store}", "s", 1)
		require.Equal(t, http.StatusNotFound, call(t, b, route.Methods[0], path, "").Code, "an ordinary sidecar serves %s", path)
		response := httptest.NewRecorder()
		server.ServeHTTP(response, httptest.NewRequest(route.Methods[0], path, http.NoBody))
		require.Equal(t, http.StatusUnauthorized, response.Code, path)
	}
}
