// Package sqlindex is the index of workflow instances in PostgreSQL and SQLite. docs/contributing/storage-formats.md describes its
// tables.
//
// Triggers on the table of the state mark the entry of each instance that another program writes. The mark is a column
// of the entry, so the lock of that one row orders commits, marks and repairs.
package sqlindex

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// Statement is SQL with the parameters $1, $2 and so on.
type Statement struct {
	SQL  string
	Args []any
}

// Database is the driver's part of an index, which calls it concurrently. Its methods block.
type Database interface {
	// Query fills columns from each row of the result, and then calls row.
	Query(ctx context.Context, s Statement, columns []any, row func()) error
	// Transact executes all statements or none.
	Transact(ctx context.Context, statements ...Statement) error
}

// buildStep is how many keys of the state one step of the first build looks at.
const buildStep = 20_000

type index struct {
	*Schema
	db     Database
	prefix string
}

// Index returns the index of the instances whose keys have a prefix that ends with "||".
func (s *Schema) Index(db Database, prefix string) instanceindex.Index { return index{s, db, prefix} }

// columns returns the values of entryColumns.
func columns(app int64, id string, e *instanceindex.Entry) []any {
	return []any{app, app ^ e.Name, int64(e.Status), e.Order, []byte(id), e.Working, e.Expires}
}

// Save returns the statements that make an update. They must follow the write of the metadata, in the same transaction.
func (s *Schema) Save(u *instanceindex.Update) (statements []Statement) {
	if !u.Removed { // A trigger deletes the entry.
		args := append([]any{u.Prefix + u.ID + instanceindex.Suffix}, columns(instanceindex.Hash(u.Prefix), u.ID, &u.Entry)...)
		statements = append(statements, Statement{s.SaveSQL, args})
	}
	switch {
	case u.Key != 0:
		statements = append(statements, Statement{s.SaveSQL, keyEntry(u.Prefix, u.ID, &u.Entry)})
	case u.ByKey:
		statements = append(statements, Statement{s.DropSQL, []any{u.Prefix + u.ID + keyEntrySuffix}})
	}
	return statements
}

// list returns the column and its value that select the entries of a range.
func (x index) list(r instanceindex.Range) (column string, value int64) {
	app := instanceindex.Hash(x.prefix) ^ r.Key
	if r.Name != nil {
		return "name", app ^ *r.Name
	}
	return "app", app
}

// Read implements instanceindex.Index.
func (x index) Read(ctx context.Context, r instanceindex.Range, limit int) (hits []instanceindex.Hit, err error) {
	column, list := x.list(r)
	part := func(order, condition string) string {
		return fmt.Sprintf("SELECT %[1]s, id, status FROM %[2]s WHERE %[3]s = $1 AND %[4]s AND (%[1]s, id) >= ($2, $3) AND %[1]s <= $4 ORDER BY %[1]s, id LIMIT $5",
			order, x.entries, column, condition)
	}
	s := Statement{Args: []any{list, r.From.Order, append([]byte{}, r.From.ID...), r.To, limit}}
	switch r.List {
	case instanceindex.Working:
		s.SQL = "SELECT 0, id, status FROM " + x.entries + " WHERE app = $1 AND working AND id >= $2 ORDER BY id LIMIT $3"
		s.Args = []any{list, s.Args[2], limit}
	case instanceindex.Expiring:
		s.SQL = part("expires", "expires <> 0")
	default:
		parts := make([]string, len(r.Statuses))
		for i, status := range r.Statuses {
			parts[i] = "SELECT * FROM (" + part("place", fmt.Sprint("status = ", status)) + ") AS part"
		}
		s.SQL = strings.Join(parts, " UNION ALL ") + " ORDER BY 1, 2 LIMIT $5"
	}
	var (
		hit instanceindex.Hit
		id  []byte
	)
	err = x.db.Query(ctx, s, []any{&hit.Order, &id, &hit.Status}, func() {
		hit.ID = string(id)
		hits = append(hits, hit)
	})
	return hits, err
}

// Stale implements instanceindex.Index. It adds the changes to the counts, and continues the first build.
func (x index) Stale(ctx context.Context) (marks []instanceindex.Mark, more bool, err error) {
	var (
		changes int
		built   *string // the last key that the build has looked at; nil after its end
	)
	state := Statement{SQL: fmt.Sprintf("SELECT count(*), (SELECT last_key FROM %s) FROM (SELECT 1 FROM %s LIMIT %d) AS waiting", x.build, x.changes, foldStep+1)}
	if err := x.db.Query(ctx, state, []any{&changes, &built}, func() {}); err != nil {
		return nil, false, err
	}
	if changes > 0 {
		if err := x.db.Transact(ctx, x.fold...); err != nil {
			return nil, false, err
		}
	}
	if changes > foldStep {
		return x.Stale(ctx) // if ctx ends first, the next call has less to do
	}
	if marks, err = x.marks(ctx); err != nil || built == nil || len(marks) == instanceindex.Batch {
		return marks, len(marks) == instanceindex.Batch, err
	}
	if more, err = x.continueBuild(ctx, *built); err != nil {
		return nil, false, err
	}
	marks, err = x.marks(ctx)
	return marks, more || len(marks) == instanceindex.Batch, err
}

func (x index) marks(ctx context.Context) (marks []instanceindex.Mark, err error) {
	end := strings.TrimSuffix(x.prefix, "|") + "}" // the next character
	s := Statement{
		"SELECT key, stale FROM " + x.entries + " WHERE stale IS NOT NULL AND key >= $1 AND key < $2 ORDER BY key LIMIT $3",
		[]any{x.prefix, end, instanceindex.Batch},
	}
	var mark instanceindex.Mark
	var key string
	err = x.db.Query(ctx, s, []any{&key, &mark.Version}, func() {
		mark.ID = strings.TrimSuffix(key[len(x.prefix):], instanceindex.Suffix)
		marks = append(marks, mark)
	})
	return marks, err
}

// continueBuild marks the instances, of any app, among the next keys after one. Those that have an entry have got it
// since the triggers exist.
func (x index) continueBuild(ctx context.Context, after string) (more bool, err error) {
	var (
		last string
		keys int
	)
	next := Statement{"SELECT coalesce(max(key), ''), count(*) FROM (SELECT key FROM " + x.state + " WHERE key > $1 ORDER BY key LIMIT $2) AS next", []any{after, buildStep}}
	if err := x.db.Query(ctx, next, []any{&last, &keys}, func() {}); err != nil {
		return false, err
	}
	mark := Statement{
		"INSERT INTO " + x.entries + " (key, stale) SELECT key, " + x.random + " FROM " + x.state +
			" WHERE key > $1 AND key <= $2 AND " + x.isMetadata("key") + " ON CONFLICT (key) DO NOTHING",
		[]any{after, last},
	}
	if keys < buildStep {
		return false, x.db.Transact(ctx, mark, Statement{SQL: "DELETE FROM " + x.build})
	}
	return true, x.db.Transact(ctx, mark, Statement{"UPDATE " + x.build + " SET last_key = $1 WHERE last_key = $2", []any{last, after}})
}

// Mark implements instanceindex.Index.
func (x index) Mark(ctx context.Context, ids []string) error {
	statements := make([]Statement, len(ids))
	for i, id := range ids {
		statements[i] = Statement{x.mark("$1", "$2"), []any{x.prefix + id + instanceindex.Suffix, rand.Int64()}}
	}
	return x.db.Transact(ctx, statements...)
}

// Repair implements instanceindex.Index. An instance without an entry gets one even if its mark has changed, and keeps
// the mark. Otherwise lists would lack it as long as another program keeps writing it.
func (x index) Repair(ctx context.Context, repairs []instanceindex.Repair) error {
	remove := "DELETE FROM " + x.entries + " WHERE key = $1 AND stale = $2"
	update := "UPDATE " + x.entries + " SET stale = nullif(stale, $2), (" + entryColumns + ") = ($3, $4, $5, $6, $7, $8, $9)" +
		" WHERE key = $1 AND (stale = $2 OR app IS NULL)"
	var statements []Statement
	for _, r := range repairs {
		s := Statement{remove, []any{x.prefix + r.ID + instanceindex.Suffix, r.Version}}
		if r.Entry != nil {
			s = Statement{update, append(s.Args, columns(instanceindex.Hash(x.prefix), r.ID, r.Entry)...)}
		}
		statements = append(statements, x.repairKeyEntry(r), s)
	}
	return x.db.Transact(ctx, statements...)
}
