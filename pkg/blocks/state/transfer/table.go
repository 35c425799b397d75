package transfer

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// This file keeps the ID of a table, and the mark of an unfinished import. The value of store.TableNote is id:ID NAMESPACE.

func readTable(ctx context.Context, s *store.Store) (table stateapi.Table, _ error) {
	note, err := s.ReadNote(ctx, store.TableNote)
	if text, ok := strings.CutPrefix(string(note.Data), "id:"); ok {
		table.TableID, table.TableNamespace, _ = strings.Cut(text, " ")
	}
	return table, err
}

// describeTable adds the notes of a store to its description.
func describeTable(ctx context.Context, s *store.Store, d *stateapi.Store) {
	d.Restores = true
	d.Prefix = s.Prefix
	mark, err := s.ReadNote(ctx, store.ImportNote)
	d.Importing = store.IsStamp(mark.Data)
	if err == nil {
		d.Table, err = readTable(ctx, s)
	}
	if err != nil {
		d.TableError = err.Error()
	}
}

// identify gives a table an ID unless it has one. With claim, the table also changes to the sidecar's namespace.
func identify(ctx context.Context, s *store.Store, claim bool) (stateapi.Table, error) {
	table, err := readTable(ctx, s)
	switch {
	case err != nil:
		return table, err
	case table.TableID == "":
		table.TableID = strings.ToLower(rand.Text())
	case !claim:
		return table, nil
	}
	table.TableNamespace = s.ActorNamespace()
	return table, s.WriteNote(ctx, store.TableNote, "id:"+table.TableID+" "+table.TableNamespace)
}

func serveIdentify(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	table, err := identify(r.Context(), patient(s, briefRetries), false) // An export may lack the permission to write.
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, table)
}

func (t *transfer) serveMark(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	table, err := identify(r.Context(), s, true)
	if err == nil {
		err = t.setMark(r.Context(), s, true)
	}
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, table)
}

func (t *transfer) serveUnmark(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	if err := t.setMark(r.Context(), s, false); err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, struct{}{})
}

// setMark adds a component to the names that follow the time in the mark, or removes it. Components can share a table,
// whose mark stays until the import of each has finished.
func (t *transfer) setMark(ctx context.Context, s *store.Store, unfinished bool) error {
	mark, err := s.ReadNote(ctx, store.ImportNote)
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(strings.Fields(string(mark.Data)), func(word string) bool {
		return word == s.Name || !slices.Contains(t.stores.Names(), word)
	})
	if unfinished {
		names = append(names, s.Name)
	}
	if len(names) == 0 {
		return s.DeleteRaw(ctx, []driver.Row{s.NoteRow(store.ImportNote)})
	}
	return s.WriteNote(ctx, store.ImportNote, time.Now().UTC().Format(store.StampLayout)+" "+strings.Join(names, " "))
}
