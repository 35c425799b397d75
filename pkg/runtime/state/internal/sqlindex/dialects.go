package sqlindex

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/workflow/instanceindex"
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
	needed := append(s.Tables(), name("_insert"))
	s.Exists = fmt.Sprintf("SELECT count(*) = %d FROM sqlite_master WHERE name COLLATE NOCASE IN ('%s')", len(needed), strings.Join(needed, "', '"))
	s.fold = []Statement{{SQL: s.addToCounts(s.changes)}, {SQL: "DELETE FROM " + s.changes}, {SQL: "DELETE FROM " + s.counts + " WHERE n = 0"}}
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

// PostgreSQL returns the schema for a table. Both names are without quotes. json says that values are in a column of
// the type jsonb. Create has a single statement, which takes its own lock and does nothing if the index exists.
func PostgreSQL(schema, table string, json bool) *Schema {
	const maxBase = 63 - len(nameEnding+"_by_status") // the server cuts longer names
	base := table
	if len(base) > maxBase {
		base = fmt.Sprintf("state_%016x", uint64(instanceindex.Hash(table)))
	}
	name := func(ending string) string { return identifier(base + nameEnding + ending) }
	qualified := func(ending string) string { return identifier(schema) + "." + name(ending) }
	s := newSchema(identifier(schema)+"."+identifier(table), qualified)
	s.random, s.like = "(random() * 9e15)::bigint", "LIKE "+keyPattern("%")
	s.Exists = fmt.Sprintf("SELECT (SELECT count(*) = 2 FROM pg_trigger WHERE %s::regclass IN (tgrelid, tgconstrrelid) AND tgname IN (%s, %s))",
		literal(s.state), literal(base+nameEnding+"_insert"), literal(base+nameEnding+"_tie"))
	for _, table := range s.Tables() {
		s.Exists += " AND to_regclass(" + literal(table) + ") IS NOT NULL"
	}
	lock := fmt.Sprintf("pg_advisory_xact_lock(%d)", instanceindex.Hash(s.entries))
	s.fold = []Statement{
		{SQL: "SELECT " + lock},
		{SQL: "WITH taken AS (DELETE FROM " + s.changes + " RETURNING *) " + s.addToCounts("taken")},
		{SQL: "DELETE FROM " + s.counts + " WHERE n = 0"},
	}

	// The index belongs to the owner of the state's table. A user that expires would take the triggers' rights with it.
	create := []string{"PERFORM set_config('role', pg_get_userbyid(relowner), true) FROM pg_class WHERE oid = " + literal(s.state) + "::regclass"}
	create = append(create, s.createTables(name, `text COLLATE "C"`, "bytea", "")...)
	create = append(create, "ALTER TABLE "+s.changes+" REPLICA IDENTITY FULL") // otherwise a publication of all tables forbids deletes
	// The functions run with the rights of that owner, so that a writer of the state needs no right to the index.
	function := func(ending, body string) string {
		call := qualified(ending) + "()"
		create = append(create, "DROP FUNCTION IF EXISTS "+call+" CASCADE",
			"CREATE FUNCTION "+call+" RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS "+literal("BEGIN "+body+"; RETURN NULL; END"),
			"REVOKE ALL ON FUNCTION "+call+" FROM PUBLIC")
		return call
	}
	trigger := func(ending, event, condition, function string) {
		create = append(create, fmt.Sprintf("CREATE TRIGGER %s AFTER %s WHEN (%s) EXECUTE PROCEDURE %s", name(ending), event, condition, function))
	}
	follow := function("_follow", fmt.Sprintf(
		`IF TG_OP = 'INSERT' THEN %[2]s WHERE %[1]s.stale IS NOT NULL; ELSIF TG_OP = 'UPDATE' THEN %[2]s;
		ELSIF TG_OP = 'DELETE' THEN DELETE FROM %[1]s WHERE key = old.key COLLATE "C"; ELSE DELETE FROM %[1]s; END IF`,
		s.entries, s.mark("new.key", s.random)))
	count := function("_count", fmt.Sprintf("IF TG_OP <> 'INSERT' THEN %s; END IF; IF TG_OP <> 'DELETE' THEN %s; END IF", s.count("old", -1), s.count("new", 1)))
	unsigned := fmt.Sprintf("substr(new.value, 1, 3) <> decode('%x', 'hex')", instanceindex.Signature)
	if json {
		unsigned = `new.value::text NOT LIKE '"` + base64.StdEncoding.EncodeToString([]byte(instanceindex.Signature)) + `%'`
	}
	const eachRow = " FOR EACH ROW"
	create = append(create, fmt.Sprintf("CREATE CONSTRAINT TRIGGER %s AFTER INSERT ON %s INITIALLY DEFERRED FOR EACH ROW WHEN (%s) EXECUTE PROCEDURE %s",
		name("_insert"), s.state, s.isMetadata("new.key"), follow))
	// This one never fires. It is dropped with the state's table, and unlike the others, a dump of only that table lacks it.
	create = append(create, fmt.Sprintf("CREATE CONSTRAINT TRIGGER %s AFTER INSERT ON %s FROM %s FOR EACH ROW WHEN (false) EXECUTE PROCEDURE %s",
		name("_tie"), s.build, s.state, follow))
	trigger("_update", "UPDATE ON "+s.state+eachRow, s.isMetadata("new.key")+" AND "+unsigned, follow)
	trigger("_delete", "DELETE ON "+s.state+eachRow, s.isMetadata("old.key"), follow)
	trigger("_truncate", "TRUNCATE ON "+s.state, "true", follow)
	trigger("_add", "INSERT ON "+s.entries+eachRow, "new.app IS NOT NULL", count)
	trigger("_move", "UPDATE ON "+s.entries+eachRow, "(old.name, old.status, old.place) IS DISTINCT FROM (new.name, new.status, new.place)", count)
	trigger("_remove", "DELETE ON "+s.entries+eachRow, "old.app IS NOT NULL", count)

	// All writes of the state wait behind a trigger that waits for its lock. The limit comes first, so that the waits of
	// several sidecars do not add up.
	s.Create = []string{"DO " + literal(fmt.Sprintf("BEGIN PERFORM set_config('lock_timeout', '2s', true); PERFORM %s; IF NOT (%s) THEN %s; END IF; END",
		lock, s.Exists, strings.Join(create, "; ")))}
	return s
}

func identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// literal returns a text as a constant of PostgreSQL.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}
