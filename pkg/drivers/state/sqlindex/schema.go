package sqlindex

import (
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// entryColumns are NULL in an entry that has only a mark so far.
const entryColumns = "app, name, status, place, id, working, expires"

// Schema has the SQL for the index of one table of state.
type Schema struct {
	// Exists is a query for one boolean: whether the index has its tables, and the table of the state the triggers.
	// Without those, what there is of the index belongs to an earlier table.
	Exists string
	// Create replaces the index with an empty one. The driver must run it in a transaction, and only one at a time.
	Create []string
	// Outdated is a query for one boolean: whether an index that exists needs Update. That statement keeps the entries.
	// It replaces the functions of an older release, takes back the rights that a restore has given to everybody, and drops
	// the triggers that the table has from an earlier name. Only PostgreSQL has both.
	Outdated, Update string
	// Strays is a query for the names of the triggers that the table has from an earlier name. Only SQLite has it.
	Strays string
	// SaveSQL and DropSQL are the SQL in the statements of Save.
	SaveSQL, DropSQL string

	state, entries, changes, counts, build string // the tables, in quotes
	random                                 string // the SQL for the version of a mark
	like                                   string // the SQL after a key that tests whether it is an instance's metadata
	rowID                                  string // the column that numbers the rows of the state as they are inserted
	epoch                                  string // the SQL for the epoch, or "" if the database has none
	forUpdate                              string // ends a query that locks its rows
	fold                                   []Statement
	recount                                []Statement // replaces the counts with those of the entries
}

// newSchema names the tables. table returns the name of the index's table with an ending.
func newSchema(state string, table func(ending string) string) *Schema {
	s := &Schema{state: state, entries: table(""), changes: table("_changes"), counts: table("_counts"), build: table("_build")}
	s.SaveSQL = s.upsert("VALUES ($1, $2, $3, $4, $5, $6, $7, $8)")
	s.DropSQL = "DELETE FROM " + s.entries + " WHERE key = $1"
	return s
}

// upsert returns the statement that writes the entry from a source of its key and entryColumns, and removes its mark.
func (s *Schema) upsert(source string) string {
	return "INSERT INTO " + s.entries + " (key, " + entryColumns + ") " + source + " ON CONFLICT (key) DO UPDATE SET stale = NULL, (" +
		entryColumns + ") = (excluded.app, excluded.name, excluded.status, excluded.place, excluded.id, excluded.working, excluded.expires)"
}

// Tables returns the names of the index's tables, in quotes.
func (s *Schema) Tables() []string { return []string{s.entries, s.changes, s.counts, s.build} }

func (s *Schema) isMetadata(key string) string { return key + " " + s.like }

// keyPattern returns the pattern for the keys of instances' metadata, with a wildcard for any text.
func keyPattern(wildcard string) string {
	return fmt.Sprintf("'%[1]s||%[2]s||%[1]s%[3]s'", wildcard, reservedactor.Pattern(wildcard, reservedactor.Workflow), instanceindex.Suffix)
}

// mark returns the statement that marks the entry of a key.
func (s *Schema) mark(key, version string) string {
	return fmt.Sprintf("INSERT INTO %s (key, stale) VALUES (%s, %s) ON CONFLICT (key) DO UPDATE SET stale = excluded.stale", s.entries, key, version)
}

// count returns the statement of a trigger that notes the entry old or new as a change of the counts.
func (s *Schema) count(row string, n int) string {
	return fmt.Sprintf("INSERT INTO %[1]s SELECT %[2]s.app, %[2]s.name, %[2]s.status, %[2]s.place, %[3]d WHERE %[2]s.app IS NOT NULL", s.changes, row, n)
}

// createTables returns the statements that replace the tables. name returns the name of an SQL index with an ending.
// clustered ends the definition of a table that is read only by its primary key.
func (s *Schema) createTables(name func(ending string) string, keyType, bytesType, clustered string) (all []string) {
	for _, table := range s.Tables() {
		all = append(all, "DROP TABLE IF EXISTS "+table)
	}
	index := func(ending, table, definition string) string {
		return "CREATE INDEX " + name(ending) + " ON " + table + " " + definition
	}
	return append(all,
		"CREATE TABLE "+s.entries+" (key "+keyType+" NOT NULL PRIMARY KEY, stale bigint, app bigint, name bigint, status integer, place bigint, id "+
			bytesType+", working boolean, expires bigint)",
		index("_by_status", s.entries, "(app, status, place, id) WHERE status IS NOT NULL"),
		index("_by_name", s.entries, "(name, status, place, id) WHERE status IS NOT NULL"),
		index("_working", s.entries, "(app, id) WHERE working"),
		index("_expiring", s.entries, "(app, expires, id) WHERE expires <> 0"),
		index("_stale", s.entries, "(key) WHERE stale IS NOT NULL"),
		"CREATE TABLE "+s.changes+" (app bigint, name bigint, status integer, place bigint, n bigint)",
		"CREATE TABLE "+s.counts+" (list bigint, bits integer, bucket bigint, status integer, n bigint, PRIMARY KEY (list, bits, bucket, status))"+clustered,
		index("_empty", s.counts, "(n) WHERE n = 0"),
		"CREATE TABLE "+s.build+" (last_key text NOT NULL PRIMARY KEY)",
		"INSERT INTO "+s.build+" VALUES ('')",
	)
}
