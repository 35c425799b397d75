package sqlindex

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// nameEnding follows the name of the state's table in all names of the index. It has the version of the format.
const nameEnding = "_workflows_v1"

// The triggers mark each new row of metadata, also one with the signature, because it may be a copy. In SQLite, the
// entry that a commit writes next removes that mark. In PostgreSQL that would leave a dead row, so the trigger waits for
// the end of the transaction, and skips an entry that this has written.

// SQLite returns the schema for a table whose name needs no quotes.
func SQLite(table string) *Schema {
	name := func(ending string) string { return table + nameEnding + ending }
	s := newSchema(table, name)
	s.random, s.like = "random()", "GLOB "+keyPattern("*")
	s.rowID = "rowid"
	needed := append(s.Tables(), name("_insert"))
	s.Exists = fmt.Sprintf("SELECT count(*) = %d FROM sqlite_master WHERE name COLLATE NOCASE IN ('%s')", len(needed), strings.Join(needed, "', '"))
	oldest := fmt.Sprintf("FROM %[1]s WHERE rowid < (SELECT min(rowid) FROM %[1]s) + %d", s.changes, foldStep)
	s.fold = []Statement{{SQL: s.addToCounts("(SELECT * " + oldest + ")")}, {SQL: "DELETE " + oldest}, {SQL: "DELETE FROM " + s.counts + " WHERE n = 0"}}
	s.recount = []Statement{{SQL: s.clearCounts()}, {SQL: "DELETE FROM " + s.changes}, {SQL: s.countEntries()}}
	s.Strays = fmt.Sprintf("SELECT name FROM sqlite_master WHERE type = 'trigger' AND tbl_name = '%s' COLLATE NOCASE AND name GLOB '*%s_*'"+
		" AND name COLLATE NOCASE NOT IN ('%s', '%s', '%s')", table, nameEnding, name("_insert"), name("_update"), name("_delete"))
	s.Create = s.createTables(name, "text", "blob", " WITHOUT ROWID")
	trigger := func(ending, event, condition string, body ...string) {
		s.Create = append(s.Create, "DROP TRIGGER IF EXISTS "+name(ending),
			fmt.Sprintf("CREATE TRIGGER %s AFTER %s WHEN %s BEGIN %s; END", name(ending), event, condition, strings.Join(body, "; ")))
	}
	unsigned := "substr(new.value, 1, 4) <> '" + base64.StdEncoding.EncodeToString([]byte(instanceindex.Signature)) + "'"
	trigger("_insert", "INSERT ON "+table, s.isMetadata("new.key"), s.mark("new.key", s.random))
	trigger("_update", "UPDATE ON "+table, s.isMetadata("new.key")+" AND "+unsigned, s.mark("new.key", s.random))
	trigger("_delete", "DELETE ON "+table, s.isMetadata("old.key"), "DELETE FROM "+s.entries+" WHERE key = old.key")
	trigger("_add", "INSERT ON "+s.entries, "new.app IS NOT NULL", s.count("new", 1))
	trigger("_move", "UPDATE ON "+s.entries, "(old.name, old.status, old.place) IS NOT (new.name, new.status, new.place)", s.count("old", -1), s.count("new", 1))
	trigger("_remove", "DELETE ON "+s.entries, "old.app IS NOT NULL", s.count("old", -1))
	return s
}
