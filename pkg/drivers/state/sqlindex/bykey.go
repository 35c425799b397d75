package sqlindex

import "github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"

// An instance with a key has a second row in the table of entries, its key entry. That row belongs to an app whose hash
// is that of the real one XOR that of the key. So the same SQL indexes, triggers and counts serve the lists by key, the
// tables need no migration, and older sidecars never read the row. It has no mark of its own.

// keyEntrySuffix ends the primary key of a key entry.
const keyEntrySuffix = instanceindex.Suffix + "||key"

// keyEntry returns the primary key and the values of entryColumns for the key entry of an instance.
func keyEntry(prefix, id string, e *instanceindex.Entry) []any {
	app := instanceindex.Hash(prefix) ^ e.Key
	return append([]any{prefix + id + keyEntrySuffix}, columns(app, id, &instanceindex.Entry{Name: e.Name, Status: e.Status, Order: e.Order})...)
}

// storedKeyEntry returns what lookUp must find as the key entry that belongs to an entry, or nil.
func storedKeyEntry(e *instanceindex.Entry) *instanceindex.Entry {
	if e == nil || e.Key == 0 {
		return nil
	}
	return &instanceindex.Entry{Name: e.Name ^ e.Key, Status: e.Status, Order: e.Order}
}

// repairKeyEntry returns the statement that writes or deletes a key entry. It must come before the repair of the entry,
// which removes the mark. It locks the entry first, as a commit does.
func (x index) repairKeyEntry(r instanceindex.Repair) Statement {
	stillMarked := "EXISTS (SELECT 1 FROM " + x.entries + " WHERE key = $1 AND stale = $2" + x.forUpdate + ")"
	mark := []any{x.prefix + r.ID + instanceindex.Suffix, r.Version}
	if r.Entry == nil || r.Entry.Key == 0 {
		return Statement{"DELETE FROM " + x.entries + " WHERE key = $3 AND " + stillMarked, append(mark, x.prefix+r.ID+keyEntrySuffix)}
	}
	return Statement{x.upsert("SELECT $3, $4, $5, $6, $7, $8, $9, $10 WHERE " + stillMarked), append(mark, keyEntry(x.prefix, r.ID, r.Entry)...)}
}
