package state_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	workflowrecord "github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func census(t *testing.T, b *state.Block) stateapi.StoreKeys {
	t.Helper()
	var usage []stateapi.StoreKeys
	require.NoError(t, json.Unmarshal(call(t, b, http.MethodGet, stateapi.KeyUsagePath+"?count=true", "").Body.Bytes(), &usage))
	return usage[0]
}

// reencrypt returns the last line of the response, or a refusal as its Error.
func reencrypt(t *testing.T, b *state.Block, r stateapi.ReencryptRequest) (last stateapi.ReencryptProgress) {
	t.Helper()
	usage := census(t, b)
	r.Store, r.Actors, r.NoPause = usage.Name, usage.Actors, true
	if r.KeyID == "" {
		r.KeyID = usage.Keys[0].ID
	}
	body, err := json.Marshal(r)
	require.NoError(t, err)
	response := call(t, b, http.MethodPost, stateapi.ReencryptPath, string(body))
	if response.Code != http.StatusOK {
		return stateapi.ReencryptProgress{Error: response.Body.String()}
	}
	for line := range bytes.Lines(response.Body.Bytes()) {
		require.NoError(t, json.Unmarshal(line, &last))
	}
	return last
}

func saveRaw(t *testing.T, b *state.Block, key, value string) {
	t.Helper()
	require.NoError(t, b.Save(t.Context(), "s", []state.SaveRequest{{Key: key, Value: []byte(value)}}))
}

func TestReencryptionNeverEncryptsTwice(t *testing.T) {
	d := newDatabase(t)
	keyless, lost := newBlock(t, actorStore(t, "", "", "")), newBlock(t, actorStore(t, "true", key16, ""))
	saveRaw(t, lost, "lost", "a value with a lost key")
	require.NoError(t, putRow(t, lost, "cart", "lost", "1", ""))
	encrypted := d.rows["app||lost"]
	saveRaw(t, keyless, "damaged", "\x00"+encrypted[1:])
	saveRaw(t, keyless, "document", `"`+base64.StdEncoding.EncodeToString([]byte(encrypted))+`"`)
	saveRaw(t, keyless, "truncated", encrypted[:50])
	unreadable := maps.Clone(d.rows)
	values := map[string]string{"json": `{"if":"a||b"}`, "text": "left||right", "bytes": "\x00\xff", "token": `"` + encrypted[:48] + `"`}
	for key, value := range values {
		saveRaw(t, keyless, key, value)
	}

	b := newBlock(t, actorStore(t, "true", key32, ""))
	count := census(t, b).Count
	assert.Equal(t, 3, count.Unreadable.Rows)
	assert.Equal(t, 5, count.Unencrypted.Rows)
	for _, rewritten := range []int{len(values), 0} {
		result := reencrypt(t, b, stateapi.ReencryptRequest{})
		assert.Equal(t, rewritten, result.Rewritten)
		assert.Equal(t, 4, result.Left[stateapi.LeftUnreadable].Rows)
		assert.Equal(t, stateapi.LeftRow{Rows: 1, Example: "app||truncated"}, result.Left[stateapi.LeftAmbiguous])
	}
	assert.Subset(t, d.rows, unreadable)
	for key, value := range values {
		assert.Equal(t, value, string(get(t, b, "s", key).Data))
	}
	assert.Equal(t, 1, reencrypt(t, b, stateapi.ReencryptRequest{AssumeClear: true}).Rewritten)
}

func TestReencryptionYieldsToAConcurrentChange(t *testing.T) {
	for _, want := range []string{"new", ""} {
		d := newDatabase(t)
		former := newBlock(t, actorStore(t, "true", key16, ""))
		saveRaw(t, former, "k", "old")
		d.beforeWrite = func() error {
			d.beforeWrite = nil
			if want == "" {
				return former.Delete(t.Context(), "s", state.DeleteRequest{Key: "k"})
			}
			return former.Save(t.Context(), "s", []state.SaveRequest{{Key: "k", Value: []byte(want)}})
		}
		assert.Empty(t, reencrypt(t, newBlock(t, actorStore(t, "true", key32, key16)), stateapi.ReencryptRequest{}).Left)
		assert.Equal(t, want, string(get(t, newBlock(t, actorStore(t, "true", key32, "")), "s", "k").Data))
	}
}

func TestReencryptionTurnsActorsOnAndOff(t *testing.T) {
	d := newDatabase(t)
	on, off := newBlock(t, actorStore(t, "true", key32, "")), newBlock(t, actorStore(t, "false", key32, ""))
	const instance = "app||" + flows + "||1||"
	const tagged = "history-000000{" + instance + "metadata}"
	for _, row := range [][2]string{{flows, tagged}, {flows, "metadata"}, {"cart", "__dapr_owner"}, {"cart", "2||__dapr_owner"}, {"cart", "__dapr_journal{a}"}} {
		require.NoError(t, putRow(t, off, row[0], row[1], "row", ""))
	}
	require.NoError(t, putRow(t, off, "cart", "lookalike", "\x00\xffsealed\x01", ""))
	original := maps.Clone(d.rows)

	d.beforeWrite = func() error { return errors.New("the disk is full") }
	left := reencrypt(t, on, stateapi.ReencryptRequest{}).Left
	assert.Contains(t, left[stateapi.LeftFailed].Error, "the disk is full")
	assert.Equal(t, 1, left[stateapi.LeftBlocked].Rows, "a history waits for the mark")
	d.beforeWrite = nil

	assert.Equal(t, stateapi.ReencryptTotals{Read: 6, Rewritten: 4}, reencrypt(t, on, stateapi.ReencryptRequest{}).ReencryptTotals)
	assert.Equal(t, 3, census(t, on).Keys[0].Rows)
	assert.Equal(t, "row", string(getRow(t, on, flows, tagged).Data))
	assert.Zero(t, reencrypt(t, newBlock(t, actorStore(t, "", key32, "")), stateapi.ReencryptRequest{}).Rewritten, "a missing setting decrypts nothing")
	assert.Zero(t, reencrypt(t, newBlock(t, actorStore(t, "false", key16, "")), stateapi.ReencryptRequest{}).Rewritten, "an unreadable history keeps the mark")

	assert.Empty(t, reencrypt(t, off, stateapi.ReencryptRequest{}).Left)
	assert.Equal(t, original, d.rows)
}

func TestReencryptionSkipsTheValuesOfAnotherComponent(t *testing.T) {
	d := newDatabase(t)
	values := actorStore(t, "", "", "")
	delete(values.Metadata, "actorStateStore")
	actors := actorStore(t, "true", key32, "")
	actors.Name = "actors"
	b := newBlock(t, values, actors)
	saveRaw(t, b, "k", "clear")
	assert.Zero(t, census(t, b).Count.Unencrypted)
	assert.Equal(t, 1, reencrypt(t, b, stateapi.ReencryptRequest{}).OfOtherStores)
	assert.Equal(t, "clear", d.rows["app||k"])
}

func TestWhatStopsAReencryption(t *testing.T) {
	newDatabase(t)
	spec := actorStore(t, "true", key32, "")
	spec.Metadata["keyPrefix"] = "name"
	b := newBlock(t, spec)
	saveRaw(t, b, "k", "1")
	assert.Contains(t, reencrypt(t, b, stateapi.ReencryptRequest{}).Error, "add --shared")
	assert.Contains(t, reencrypt(t, b, stateapi.ReencryptRequest{Shared: true, KeyID: strings.Repeat("0", 16)}).Error, "differs from that of the request")
	assert.True(t, reencrypt(t, b, stateapi.ReencryptRequest{Shared: true}).Done)
	b.EndStreams()
	assert.Contains(t, reencrypt(t, b, stateapi.ReencryptRequest{Shared: true}).Error, "shutting down")
}

func TestALoadedInstanceCommitsAfterReencryption(t *testing.T) {
	newDatabase(t)
	change := workflowrecord.Change{Inbox: []*protos.HistoryEvent{{EventId: 1}}}
	require.NoError(t, workflowrecord.New(newBlock(t, actorStore(t, "", "", "")), flows, workflowrecord.Options{}).Commit(t.Context(), workflowrecord.Blank("1"), change))
	for _, setting := range []string{"true", "false"} {
		b := newBlock(t, actorStore(t, setting, key32, ""))
		records := workflowrecord.New(b, flows, workflowrecord.Options{})
		loaded, err := records.Load(t.Context(), "1")
		require.NoError(t, err)
		outdated, err := records.Load(t.Context(), "1")
		require.NoError(t, err)

		require.Equal(t, len(loaded.Inbox)+1, reencrypt(t, b, stateapi.ReencryptRequest{}).Rewritten)
		require.NoError(t, records.Commit(t.Context(), loaded, change))
		require.ErrorIs(t, records.Commit(t.Context(), outdated, change), workflowrecord.ErrConflict)
		assert.Zero(t, reencrypt(t, b, stateapi.ReencryptRequest{}).Rewritten, "the commit has undone the change of the mark")
	}
}

func TestReencryptionLeavesTheIDOfTheOutboxInClearText(t *testing.T) {
	const key, id = "outbox-00000000-0000-0000-0000-000000000000", `"database v1 01234567"`
	d := newDatabase(t)
	saveRaw(t, newBlock(t, actorStore(t, "", "", "")), key, id)
	b := newBlock(t, actorStore(t, "true", key32, ""))
	assert.Zero(t, census(t, b).Count.Unencrypted.Rows)
	assert.Zero(t, reencrypt(t, b, stateapi.ReencryptRequest{}).Rewritten)
	assert.Equal(t, id, d.rows["app||"+key])
}
