package state_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

const flows = "dapr.internal.ns.app.workflow"

// database is a model that outlasts its sidecars, and remembers what they have written.
type database struct {
	model statetest.Model
	rows  map[string]string
	// beforeWrite may be nil. Its error fails the write.
	beforeWrite func() error
}

var databases = map[string]*database{}

func init() {
	state.Drivers.Register("state.lasting", func(*slog.Logger) contrib.Store {
		return statetest.NewDriver(false, func(settings map[string]string) (*statetest.Model, statetest.Link) {
			d := databases[settings["database"]]
			return &d.model, func(_ context.Context, writes bool, operation func() error) error {
				if writes && d.beforeWrite != nil {
					if err := d.beforeWrite(); err != nil {
						return err
					}
				}
				return operation()
			}
		})
	})
}

func newDatabase(t *testing.T) *database {
	t.Helper()
	d := &database{rows: map[string]string{}}
	d.model.Watcher, databases[t.Name()] = d, d
	return d
}

func (d *database) Committed(changes map[string][]byte) {
	for key, value := range changes {
		d.rows[key] = string(value)
	}
}

func (*database) Backup() func() { return nil }

// actorStore returns a component for the test's database. Empty settings are left out.
func actorStore(t *testing.T, encrypt, primary, old string) component.Spec {
	t.Helper()
	return component.Spec{
		Name: "s", Type: "state.lasting", Version: "v1",
		Metadata:   map[string]string{"database": t.Name(), "actorStateStore": "true", "encryptActorState": encrypt, "primaryEncryptionKey": primary, "oldEncryptionKeys": old},
		SecretKeys: map[string]string{"primaryEncryptionKey": "key", "oldEncryptionKeys": "old"},
	}
}

func putRow(t *testing.T, b *state.Block, actorType, key, value, etag string) error {
	t.Helper()
	write := state.SaveRequest{Key: key, Value: []byte(value), Condition: state.Condition{ETag: etag}}
	return b.TransactActorKeys(t.Context(), actorType, "1", []state.Operation{{Type: "upsert", SaveRequest: write}})
}

func getRow(t *testing.T, b *state.Block, actorType, key string) state.Item {
	t.Helper()
	item, err := b.GetActorKey(t.Context(), actorType, "1", key)
	require.NoError(t, err)
	return item
}

func TestWhichRowsOfActorsAreEncrypted(t *testing.T) {
	d := newDatabase(t)
	b := newBlock(t, actorStore(t, "true", key32, ""))
	for row, encrypted := range map[[2]string]bool{
		{"cart", "items"}: true, {"cart", "metadata"}: true, {"cart", "__dapr_journal{a}"}: true, {flows, "history-000000"}: true, {flows, "customStatus"}: true,
		{"cart", "__dapr_owner"}: false, {"cart", "__dapr_owner{a}"}: false, {"cart", "__dapr_prefix"}: false, {flows, "metadata"}: false,
		{"dapr.internal.store", "id-v1"}: false,
	} {
		require.NoError(t, putRow(t, b, row[0], row[1], "a secret", ""))
		assert.Equal(t, encrypted, !strings.Contains(d.rows["app||"+row[0]+"||1||"+row[1]], "a secret"), row)
		assert.Equal(t, "a secret", string(getRow(t, b, row[0], row[1]).Data))
	}
}

func TestRowsOfActorsOutlastSettingsAndKeys(t *testing.T) {
	newDatabase(t)
	require.NoError(t, putRow(t, newBlock(t, actorStore(t, "", "", "")), "cart", "clear", "0", ""))
	first := newBlock(t, actorStore(t, "true", key16, ""))
	require.NoError(t, putRow(t, first, "cart", "first", "1", ""))
	require.NoError(t, first.Save(t.Context(), "s", save("own", "1")))
	require.NoError(t, putRow(t, newBlock(t, actorStore(t, "true", key24, key16)), "cart", "second", "2", ""))

	off := newBlock(t, actorStore(t, "false", key32, key16+",\n"+key24+"\n"))
	for key, want := range map[string]string{"clear": "0", "first": "1", "second": "2"} {
		assert.Equal(t, want, string(getRow(t, off, "cart", key).Data))
	}
	assert.Equal(t, "1", string(get(t, off, "s", "own").Data))

	lacking := newBlock(t, actorStore(t, "true", key32, key16+" "+strings.Repeat("d4", 32)))
	var usage []stateapi.StoreKeys
	require.NoError(t, json.Unmarshal(call(t, lacking, http.MethodGet, stateapi.KeyUsagePath+"?count=true", "").Body.Bytes(), &usage))
	require.Equal(t, &stateapi.KeyCount{Rows: 4, Clear: 1, Complete: true}, usage[0].Count)
	rows := map[string]int{}
	for _, key := range usage[0].Keys {
		rows[key.Setting] = key.Rows
	}
	require.Equal(t, map[string]int{"primaryEncryptionKey": 0, "key 1 of oldEncryptionKeys": 2, "key 2 of oldEncryptionKeys": 0, "": 1}, rows)

	_, err := lacking.GetActorKey(t.Context(), "cart", "1", "second")
	require.ErrorContains(t, err, "cannot decrypt the row second: the encryption key with the ID "+usage[0].Keys[3].ID+" is missing")
}

func TestAClearValueMayLookLikeAnEnvelope(t *testing.T) {
	d := newDatabase(t)
	on, off := newBlock(t, actorStore(t, "true", key32, "")), newBlock(t, actorStore(t, "", "", ""))
	require.NoError(t, putRow(t, on, "cart", "a", "value", ""))
	lookalike := d.rows["app||cart||1||a"]
	for _, b := range []*state.Block{on, off} {
		require.NoError(t, putRow(t, b, "cart", "b", lookalike, ""))
		assert.Equal(t, lookalike, string(getRow(t, b, "cart", "b").Data))
	}
}

func TestAWorkflowCannotMoveARowThatItCannotDecrypt(t *testing.T) {
	newDatabase(t)
	require.NoError(t, putRow(t, newBlock(t, actorStore(t, "true", key32, "")), flows, "inbox-000001", "event", ""))
	b := newBlock(t, actorStore(t, "true", key16, ""))
	items, err := b.GetActorKeys(t.Context(), flows, "1", []string{"inbox-000001"})
	require.NoError(t, err)
	require.Contains(t, items[0].Err, "is missing")
	require.ErrorContains(t, putRow(t, b, flows, "inbox-000000", string(items[0].Data), ""), "until its encryption key is back")
}

func TestAnInstanceStaysMarkedForOlderSidecars(t *testing.T) {
	d := newDatabase(t)
	on, off := newBlock(t, actorStore(t, "true", key32, "")), newBlock(t, actorStore(t, "false", key32, ""))
	const name = "app||" + flows + "||1||metadata"
	require.NoError(t, putRow(t, off, flows, "metadata", "row", ""))
	require.Equal(t, "row", d.rows[name])
	for _, b := range []*state.Block{on, off, off} {
		require.NoError(t, putRow(t, b, flows, "metadata", "row", getRow(t, b, flows, "metadata").ETag))
		require.Equal(t, "row\xc2\x3e\x05\x08\x02\xa0\x06\x01", d.rows[name])
	}
	require.NoError(t, off.ScanActors(t.Context(), flows, "metadata", func(_ string, row []byte) { assert.Equal(t, "row", string(row)) }))
}

func TestWrongSettingsForEncryptingActors(t *testing.T) {
	newDatabase(t)
	for want, spec := range map[string]component.Spec{
		`encryptActorState is "ture": use "true" or "false"`:   actorStore(t, "ture", key32, ""),
		"encryptActorState needs a primaryEncryptionKey":       actorStore(t, "true", "", ""),
		"oldEncryptionKeys needs a primaryEncryptionKey":       actorStore(t, "", "", key16),
		"key 2 of oldEncryptionKeys is not hexadecimal":        actorStore(t, "true", key32, key16+",secret"),
		"oldEncryptionKeys has 65 keys, and the limit is 64: ": actorStore(t, "true", key32, strings.Repeat(key16+",", 65)),
	} {
		assert.ErrorContains(t, newBlock(t).Components().Open(t.Context(), spec), want)
	}
}

func TestAKeyWithoutTheSettingGetsAWarning(t *testing.T) {
	newDatabase(t)
	other := actorStore(t, "", key32, "")
	delete(other.Metadata, "actorStateStore")
	for i, spec := range []component.Spec{actorStore(t, "", key32, ""), actorStore(t, "false", key32, ""), actorStore(t, "", "", ""), other} {
		var log lockedbuffer.Buffer
		open(t, state.New(state.Options{AppID: "app", Log: slog.New(slog.NewTextHandler(&log, nil)), Metrics: telemetry.NewMetrics("app")}), spec)
		assert.Equal(t, i == 0, strings.Contains(log.String(), "workflow histories are not encrypted"), log.String())
	}
}
