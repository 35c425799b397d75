package sqlindex

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// postgres writes the SQL for the index of one table in PostgreSQL.
type postgres struct {
	*Schema
	namespace string // the table's schema, without quotes
	base      string // begins the names of all objects, without quotes
}

// function is the function of some triggers.
type function struct{ call, source string }

// PostgreSQL returns the schema for a table. Both names are without quotes. json says that values are in a column of
// the type jsonb. Create has a single statement, which takes its own lock and does nothing if the index exists.
func PostgreSQL(schema, table string, json bool) *Schema {
	const maxBase = 63 - len(nameEnding+"_by_status") // the server cuts longer names
	p := postgres{namespace: schema, base: table}
	if len(table) > maxBase {
		p.base = fmt.Sprintf("state_%016x", uint64(instanceindex.Hash(table)))
	}
	s := newSchema(identifier(schema)+"."+identifier(table), p.qualified)
	p.Schema = s
	s.random = "(random() * 9e15)::bigint"
	s.like = "LIKE " + keyPattern("%")
	s.rowID = "row_id"
	s.forUpdate = " FOR UPDATE"
	s.Exists = fmt.Sprintf("SELECT (SELECT count(*) = 2 FROM pg_trigger WHERE %s::regclass IN (tgrelid, tgconstrrelid) AND tgname IN (%s, %s))",
		literal(s.state), literal(p.base+nameEnding+"_insert"), literal(p.base+nameEnding+"_tie"))
	for _, table := range s.Tables() {
		s.Exists += " AND to_regclass(" + literal(table) + ") IS NOT NULL"
	}
	lock := Statement{SQL: "SELECT " + p.lock()}
	takeChanges := "WITH taken AS (DELETE FROM " + s.changes + " RETURNING *) "
	takeSome := fmt.Sprintf("WITH taken AS (DELETE FROM %[1]s WHERE ctid = ANY (ARRAY(SELECT ctid FROM %[1]s LIMIT %d)) RETURNING *) ", s.changes, foldStep)
	s.fold = []Statement{lock, {SQL: takeSome + s.addToCounts("taken")}, {SQL: "DELETE FROM " + s.counts + " WHERE n = 0"}}
	// One statement deletes the changes and counts the entries, so that it sees both as of the same commit.
	s.recount = []Statement{lock, {SQL: s.clearCounts()}, {SQL: takeChanges + s.countEntries()}}

	// A row of the catalog gets a new xmin when its trigger is disabled or enabled, or its function is replaced. A table
	// gets a new file when it is truncated, and a dump that is restored into another database creates all of them again.
	s.epoch = fmt.Sprintf(`(SELECT ('x' || left(md5(concat(min(pg_relation_filenode(%[1]s::regclass)::text),
		string_agg(concat_ws(' ', t.oid, t.xmin, f.xmin), ',' ORDER BY t.oid))), 16))::bit(64)::bigint
		FROM pg_trigger t JOIN pg_proc f ON f.oid = tgfoid WHERE tgrelid = %[1]s::regclass)`, literal(s.state))

	create := slices.Concat(
		s.createTables(p.name, `text COLLATE "C"`, "bytea", ""),
		[]string{"ALTER TABLE " + s.changes + " REPLICA IDENTITY FULL"}, // otherwise a publication of all tables forbids deletes
		[]string{"DROP FUNCTION IF EXISTS " + p.follow().call + " CASCADE", "DROP FUNCTION IF EXISTS " + p.count().call + " CASCADE"},
		p.update(),
		p.triggers(json),
		[]string{s.noteEpoch(fmt.Sprint(allApps), s.epoch)},
	)
	s.Create = []string{p.asOwner("NOT ("+s.Exists+")", create)}
	s.Outdated = p.outdated()
	s.Update = p.asOwner("("+s.Outdated+")", p.update())
	return s
}

func (p postgres) name(ending string) string { return identifier(p.base + nameEnding + ending) }

func (p postgres) qualified(ending string) string {
	return identifier(p.namespace) + "." + p.name(ending)
}

// lock returns the call that keeps other sidecars from changing the definitions or the counts.
func (p postgres) lock() string {
	return fmt.Sprintf("pg_advisory_xact_lock(%d)", instanceindex.Hash(p.entries))
}

// asOwner returns a statement that takes the lock, and then runs others if a condition holds.
func (p postgres) asOwner(condition string, statements []string) string {
	// The index belongs to the owner of the state's table. A user that expires would take the triggers' rights with it.
	becomeOwner := "PERFORM set_config('role', pg_get_userbyid(relowner), true) FROM pg_class WHERE oid = " + literal(p.state) + "::regclass"
	// All writes of the state wait behind a trigger that waits for its lock. The limit comes first, so that the waits of
	// several sidecars do not add up.
	return "DO " + literal(fmt.Sprintf("BEGIN PERFORM set_config('lock_timeout', '2s', true); PERFORM %s; IF %s THEN %s; %s; END IF; END",
		p.lock(), condition, becomeOwner, strings.Join(statements, "; ")))
}

// follow marks or deletes the entry of a row of the state.
func (p postgres) follow() function {
	return p.function("_follow", p.state, fmt.Sprintf(
		`IF TG_OP = 'INSERT' THEN %[2]s WHERE %[1]s.stale IS NOT NULL; ELSIF TG_OP = 'UPDATE' THEN %[2]s;
		ELSIF TG_OP = 'DELETE' THEN DELETE FROM %[1]s WHERE key = old.key COLLATE "C"; ELSE DELETE FROM %[1]s; END IF`,
		p.entries, p.mark("new.key", p.random)))
}

// count notes the change of an entry for the counts.
func (p postgres) count() function {
	return p.function("_count", p.entries, fmt.Sprintf("IF TG_OP <> 'INSERT' THEN %s; END IF; IF TG_OP <> 'DELETE' THEN %s; END IF",
		p.Schema.count("old", -1), p.Schema.count("new", 1)))
}

// function returns a function that does nothing unless it fires for the table with a name, or for a partition of that.
// After a restore without privileges, any user can attach it to a table of their own. And a table that is renamed takes
// its triggers along.
func (p postgres) function(ending, table, body string) function {
	const source = `BEGIN IF TG_RELID IS DISTINCT FROM to_regclass(%[1]s) THEN
		IF (pg_partition_root(TG_RELID) = to_regclass(%[1]s)) IS NOT TRUE THEN RETURN NULL; END IF;
		END IF; %[2]s; RETURN NULL; END`
	return function{p.qualified(ending) + "()", fmt.Sprintf(source, literal(table), body)}
}

// strayTriggers ends a query for the triggers of the index that the table had under another name or in another schema.
func (p postgres) strayTriggers() string {
	return fmt.Sprintf("FROM pg_trigger JOIN pg_proc f ON f.oid = tgfoid WHERE %s::regclass IN (tgrelid, tgconstrrelid) AND proname ~ %s AND tgfoid IS DISTINCT FROM to_regprocedure(%s)",
		literal(p.state), literal(nameEnding+"_follow$"), literal(p.follow().call))
}

// outdated returns the query of Schema.Outdated.
func (p postgres) outdated() string {
	query := "SELECT EXISTS (SELECT 1 " + p.strayTriggers() + ")"
	for _, f := range []function{p.follow(), p.count()} {
		query += fmt.Sprintf(" OR NOT EXISTS (SELECT 1 FROM pg_proc WHERE oid = to_regprocedure(%s) AND prosrc = %s AND NOT has_function_privilege('public', oid, 'EXECUTE'))",
			literal(f.call), literal(f.source))
	}
	return query
}

// update returns the statements that define the functions, and drop the stray triggers.
func (p postgres) update() []string {
	statements := []string{"DECLARE stray record; BEGIN FOR stray IN SELECT tgname, tgrelid " + p.strayTriggers() +
		" LOOP EXECUTE format('DROP TRIGGER %I ON %s', stray.tgname, stray.tgrelid::regclass); END LOOP; END"}
	for _, f := range []function{p.follow(), p.count()} {
		// The functions run with the rights of their owner, so that a writer of the state needs no right to the index.
		statements = append(statements,
			"CREATE OR REPLACE FUNCTION "+f.call+" RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS "+literal(f.source),
			"REVOKE ALL ON FUNCTION "+f.call+" FROM PUBLIC")
	}
	return statements
}

// triggers returns the statements that create the triggers.
func (p postgres) triggers(json bool) []string {
	unsigned := fmt.Sprintf("substr(new.value, 1, 3) <> decode('%x', 'hex')", instanceindex.Signature)
	if json {
		unsigned = `new.value::text NOT LIKE '"` + base64.StdEncoding.EncodeToString([]byte(instanceindex.Signature)) + `%'`
	}
	trigger := func(kind, ending, event, condition string, f function) string {
		return fmt.Sprintf("CREATE %s %s AFTER %s WHEN (%s) EXECUTE PROCEDURE %s", kind, p.name(ending), event, condition, f.call)
	}
	const plain, constraint, eachRow = "TRIGGER", "CONSTRAINT TRIGGER", " FOR EACH ROW"
	follow, count := p.follow(), p.count()
	return []string{
		trigger(constraint, "_insert", "INSERT ON "+p.state+" INITIALLY DEFERRED"+eachRow, p.isMetadata("new.key"), follow),
		// This one never fires. It is dropped with the state's table, and unlike the others, a dump of only that table lacks it.
		trigger(constraint, "_tie", "INSERT ON "+p.build+" FROM "+p.state+eachRow, "false", follow),
		trigger(plain, "_update", "UPDATE ON "+p.state+eachRow, p.isMetadata("new.key")+" AND "+unsigned, follow),
		trigger(plain, "_delete", "DELETE ON "+p.state+eachRow, p.isMetadata("old.key"), follow),
		trigger(plain, "_truncate", "TRUNCATE ON "+p.state, "true", follow),
		trigger(plain, "_add", "INSERT ON "+p.entries+eachRow, "new.app IS NOT NULL", count),
		trigger(plain, "_move", "UPDATE ON "+p.entries+eachRow, "(old.name, old.status, old.place) IS DISTINCT FROM (new.name, new.status, new.place)", count),
		trigger(plain, "_remove", "DELETE ON "+p.entries+eachRow, "old.app IS NOT NULL", count),
	}
}

func identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// literal returns a text as a constant of PostgreSQL.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}
