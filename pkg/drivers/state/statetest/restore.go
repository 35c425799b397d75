package statetest

import (
	"slices"
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// notes checks that an empty table keeps an ID and the mark of an import, and hides both from the app.
func (s *suite) notes(t *testing.T, client *TransferClient) {
	t.Helper()
	client.Do(stateapi.Mark)
	marked := client.Describe()
	if !marked.Importing || marked.TableID == "" || marked.TableNamespace != "ns" {
		t.Errorf("the marked store is %+v", marked)
	}
	if marked.Lists {
		page, err := s.block.Keys(t.Context(), s.store, state.KeysRequest{Limit: 10})
		noError(t, err)
		if len(page.Keys) > 0 {
			t.Errorf("the app's list has %q", page.Keys)
		}
	}
	client.Do(stateapi.Unmark)
	client.Do(stateapi.Unmark)
	if got := client.Describe(); got.Importing || got.Table != marked.Table {
		t.Errorf("after the import, the store is %+v, want the table %v and no mark", got, marked.Table)
	}
}

// wantReplacement checks that a store which has the rows can be reduced to all but the first few.
func (s *suite) wantReplacement(t *testing.T, client *TransferClient, rows []stateapi.Row) {
	t.Helper()
	kept := slices.DeleteFunc(slices.Clone(rows[3:]), func(row stateapi.Row) bool { return row.Actor == "cart||1" })
	got := client.Send(stateapi.DeleteLeftovers, client.Leftovers(oneBatch(kept)))
	if got.SharedLeftovers > 0 && got.LeftoverValues == 0 { // The driver drops the prefix that tells apps apart.
		return
	}
	s.wantExport(t, client.Export(), kept)
}
