package statetest

import (
	"bytes"
	"crypto/rand"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// transfer imports rows, reads them as the app does, and exports them again with a value that the app has saved.
func (s *suite) transfer(t *testing.T) {
	appID := "moved" + strings.ToLower(rand.Text()[:6]) // The database may have the rows of an earlier run.
	block := state.New(state.Options{AppID: appID, Namespace: "ns", Rules: Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	app := &suite{block: block, store: s.store, lacks: s.lacks}
	spec := s.withPrefix("appid")
	spec.Metadata["actorStateStore"] = "true"
	app.open(t, spec)
	client := NewTransferClient(t, block.TransferRoutes(nil), s.store)

	app.notes(t, client)
	rows := s.rowsToTransfer(appID)
	if !s.has(LargeValues) {
		if got := client.Check(ExportOf(stateapi.Row{Key: "large", Value: make([]byte, 2<<20)})); got.Refused != 1 {
			t.Errorf("the check of a large value finds %+v, want a refusal", got)
		}
	}
	file := oneBatch(rows)
	if got := client.Check(file); got.Missing != len(rows) {
		t.Fatalf("the check finds %+v, want %d missing rows", got, len(rows))
	}
	wantMissing(t, app.get(t, "document"))
	client.Import(oneBatch(rows[len(rows)-2:])) // as an import that was killed
	reported := client.Import(file).Reformatted
	reformatted := 0
	for _, row := range rows {
		got := app.readTransferred(t, &row)
		wantTransferred(t, &row, got)
		if !bytes.Equal(got, row.Value) {
			reformatted++
		}
	}
	if reported != reformatted {
		t.Errorf("%d values have other bytes, and the import reports %d", reformatted, reported)
	}

	app.save(t, "document", `{"newer":true}`)
	if got := client.Send(stateapi.WriteRows, file); got.Different != 1 {
		t.Errorf("a second import finds %+v, want one different row", got)
	}
	wantJSON(t, app.get(t, "document").Data, `{"newer":true}`)
	client.Import(file)

	if !client.Describe().Lists && !s.has(KeyLists) {
		return
	}
	app.save(t, "saved", `{"by":"app"}`)
	s.wantExport(t, client.Export(), append(rows, stateapi.Row{Key: "saved", Value: []byte(`{"by":"app"}`), JSON: true}))
	if s.holdsActors() {
		older := ExportOf(stateapi.Row{Actor: "cart||1", Key: "coupon", Value: []byte("1")})
		if got := client.Check(older); got.Refused != 1 {
			t.Errorf("the check of another version of an actor finds %+v, want one refusal", got)
		}
	}
	s.wantReplacement(t, client, rows)
}

// transferETags checks that an imported value has none of the ETags of a key with a few writes, as the source has.
func (s *suite) transferETags(t *testing.T) {
	app := s.beside(t, "restored", "restored")
	var outdated []string
	for i := range 3 {
		app.save(t, "missing", strconv.Itoa(i))
		outdated = append(outdated, app.get(t, "missing").ETag)
	}
	noError(t, app.tryDelete(t, "missing", state.Condition{}))
	app.save(t, "different", "0")
	rows := []stateapi.Row{{Key: "missing", Value: []byte("7")}, {Key: "different", Value: []byte("7")}}
	NewTransferClient(t, s.block.TransferRoutes(nil), app.store).Import(oneBatch(rows))
	for _, row := range rows {
		etag := app.get(t, row.Key).ETag
		if slices.Contains(outdated, etag) {
			t.Errorf("the imported %s has the outdated ETag %s", &row, etag)
		}
		noError(t, app.trySave(t, row.Key, "8", state.Condition{ETag: etag}))
	}
}

// transferDocuments checks that an import reports a document that queries do not find, and that another converts it.
func (s *suite) transferDocuments(t *testing.T) {
	client := NewTransferClient(t, s.block.TransferRoutes(nil), s.store)
	found := func() int { return len(s.query(t, object{"filter": object{"EQ": object{"id": 7}}}).Items) }
	file := oneBatch([]stateapi.Row{{Key: "card", Value: []byte(`{"type":"card","id":7}`)}, {Key: "text", Value: []byte("{")}})
	if hidden := client.Import(file).Unqueryable; hidden+found() != 1 {
		t.Errorf("of one document, a query finds %d, and the import reports %d as hidden", found(), hidden)
	}
	marked, err := stateapi.DocumentsAsJSON(file.Batches[0])
	noError(t, err)
	if hidden := client.Import(Export{Batches: [][]byte{marked}}).Unqueryable; hidden != 0 || found() != 1 {
		t.Errorf("of one document in JSON, a query finds %d, and the import reports %d as hidden", found(), hidden)
	}
}

// holdsActors is also true on an emulator without transactions, which an import does not need.
func (s *suite) holdsActors() bool {
	return slices.Contains(s.block.Components().Capabilities(s.store), "ACTOR")
}

// transferPartitions checks that a store keeps a key's values in several partitions apart, or refuses them.
func (s *suite) transferPartitions(t *testing.T) {
	app := s.beside(t, "partitioned", "partitioned")
	client := NewTransferClient(t, s.block.TransferRoutes(nil), app.store)
	rows := []stateapi.Row{{Key: "k", Partition: "a", Value: []byte("a")}, {Key: "k", Partition: "b", Value: []byte("b")}, {Key: "k", Value: []byte("-")}}
	if got := client.Check(oneBatch(rows)); got.Refused > 0 {
		if slices.Contains(s.block.Components().Capabilities(s.store), "PARTITION_KEY") {
			t.Errorf("a store with partitions refuses %q", got.Refusals)
		}
		return
	}
	client.Import(oneBatch(rows[:1]))
	if got := client.Send(stateapi.WriteRows, oneBatch(rows)); got.Missing != 2 {
		t.Errorf("the import finds %+v, want the rows of two partitions missing", got)
	}
	exported := make(map[string]string)
	for _, batch := range client.Export().Batches {
		rows, err := stateapi.DecodeBatch(batch)
		noError(t, err)
		for _, row := range rows {
			exported[row.Partition] = string(row.Value)
		}
	}
	if want := map[string]string{"a": "a", "b": "b", "": "-"}; !maps.Equal(exported, want) {
		t.Errorf("the exported values by partition are %q, want %q", exported, want)
	}
}

func oneBatch(rows []stateapi.Row) Export {
	var batch []byte
	for i := range rows {
		batch = stateapi.AppendRow(batch, &rows[i])
	}
	return Export{Batches: [][]byte{batch}}
}

func (s *suite) rowsToTransfer(appID string) []stateapi.Row {
	rows := []stateapi.Row{
		{Key: "document", Value: []byte(`{"long":"<\u00e9>",  "b":[2.50,1e2,null],"a":{}}`), JSON: true},
		{Key: "text", Value: []byte(`"text"`), JSON: true},
		{Key: "digits", Value: []byte(`{"n":123456789012345678901234567890}`), JSON: true},
		{Key: "nul", Value: []byte(`["\u0000"]`), JSON: true},
		{Key: "bytes", Value: []byte("\x00\xff\n")},
		{Key: "json-as-bytes", Value: []byte(`{"b":1,  "a":2}`)},
		{Key: "empty"},
	}
	for i := range 12 {
		rows = append(rows, stateapi.Row{Key: "n" + strconv.Itoa(i), Value: []byte(strconv.Itoa(i)), JSON: true})
	}
	if s.has(AnyKeys) {
		rows = append(rows, stateapi.Row{Key: "é 100%/_", Value: []byte("odd")})
	}
	if s.has(TTL) {
		rows = append(rows, stateapi.Row{Key: "expires", Value: []byte("later"), Expires: time.Now().Add(time.Hour)})
	}
	if s.holdsActors() {
		instance := reservedactor.Type("ns", appID, reservedactor.Workflow) + "||order"
		rows = append(rows,
			stateapi.Row{Actor: "cart||1", Key: "items", Value: []byte(`["tea"]`), JSON: true},
			stateapi.Row{Actor: "cart||acme||7", Key: "__dapr_prefix", Value: []byte(`{"version":1,"use":"id"}`), JSON: true},
			stateapi.Row{Actor: "cart||acme||7", Key: "items", Value: []byte("7")},
			stateapi.Row{Actor: instance, Key: "history-000000{" + appID + "||" + instance + "||metadata}", Value: []byte("\x08\x00\xff")},
			stateapi.Row{Actor: instance, Key: "metadata", Value: []byte("\x10\x01")},
		)
	}
	return rows
}

func (s *suite) readTransferred(t *testing.T, row *stateapi.Row) []byte {
	t.Helper()
	actorType, id, ofActor := strings.Cut(row.Actor, "||")
	if !ofActor {
		return s.get(t, row.Key).Data
	}
	item, err := s.block.GetActorKey(t.Context(), actorType, id, row.Key)
	noError(t, err)
	return item.Data
}

func wantTransferred(t *testing.T, row *stateapi.Row, got []byte) {
	t.Helper()
	reformatted := row.JSON && sameJSON(got, string(row.Value))
	if !reformatted && !bytes.Equal(got, row.Value) {
		t.Errorf("the %s has %q, want %q", row, got, row.Value)
	}
}

func (s *suite) wantExport(t *testing.T, file Export, want []stateapi.Row) {
	t.Helper()
	queries := slices.Contains(s.block.Components().Capabilities(s.store), "QUERY_API")
	recordsTypes := queries || s.spec.Type == "state.sqlite" || s.spec.Type == "state.mysql"
	exported := make(map[string]stateapi.Row)
	for _, batch := range file.Batches {
		rows, err := stateapi.DecodeBatch(batch)
		noError(t, err)
		for _, row := range rows {
			exported[row.String()] = row
		}
	}
	for _, row := range want {
		got := exported[row.String()]
		delete(exported, row.String())
		wantTransferred(t, &row, got.Value)
		if got.Expires.Sub(row.Expires).Abs() > time.Minute {
			t.Errorf("the exported %s expires at %v, want %v", &row, got.Expires, row.Expires)
		}
		if got.JSON && !row.JSON && !queries { // Cosmos DB stores such bytes as a document, which must stay queryable.
			t.Errorf("the exported %s was saved as bytes, and the target may reformat it as JSON", &row)
		}
		if recordsTypes && slices.Contains([]string{"document", "saved"}, row.Key) && !got.JSON {
			t.Errorf("the exported %s is not JSON, so no query would find it in the target", &row)
		}
	}
	for name := range exported {
		t.Errorf("the export has the unexpected %s", name)
	}
}

// Move exports the rows of a store from one block, and imports them into the store with that name in another block. It
// overwrites the rows that differ, and ends the test unless the target then equals the export.
func Move(t *testing.T, from, to *state.Block, store string) {
	t.Helper()
	file := NewTransferClient(t, from.TransferRoutes(nil), store).Export()
	NewTransferClient(t, to.TransferRoutes(nil), store).Import(file)
}
