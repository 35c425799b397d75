package stores

import (
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

type sqlBinding struct {
	bindings.OutputBinding
	t *testing.T
}

func newSQLBinding(t *testing.T, s component.Spec) sqlBinding {
	t.Helper()
	return sqlBinding{mustOpenSQL(t, s).driver.(bindings.OutputBinding), t}
}

func (b sqlBinding) call(operation bindings.OperationKind, sql, params string) (*bindings.InvokeResponse, error) {
	return b.Invoke(b.t.Context(), &bindings.InvokeRequest{Operation: operation, Metadata: map[string]string{"sql": sql, "params": params}})
}

// exec returns the number of rows.
func (b sqlBinding) exec(sql, params string) string {
	b.t.Helper()
	resp, err := b.call("exec", sql, params)
	require.NoError(b.t, err, sql)
	return resp.Metadata["rows-affected"]
}

// want compares the text, because a comparison as JSON rounds numbers.
func (b sqlBinding) want(sql, params, rows string) {
	b.t.Helper()
	resp, err := b.call("query", sql, params)
	require.NoError(b.t, err, sql)
	require.Equal(b.t, rows, string(resp.Data), sql)
}

func (b sqlBinding) wantError(sql, params, message string) {
	b.t.Helper()
	for _, operation := range []bindings.OperationKind{"query", "exec"} {
		_, err := b.call(operation, sql, params)
		require.ErrorContains(b.t, err, message, "%s %s", operation, sql)
	}
}

// wantCommonErrors closes the binding.
func (b sqlBinding) wantCommonErrors() {
	b.t.Helper()
	b.wantError("", "", "required metadata not set: sql")
	for _, params := range []string{`{}`, `[1`, `[1]]`} {
		b.wantError("SELECT 1", params, "params must be a JSON array")
	}
	_, err := b.call("close", "", "")
	require.NoError(b.t, err)
	b.wantError("SELECT 1", "", "component is closed")
}

func testPostgreSQLBinding(t *testing.T, db pgSchema) {
	t.Helper()
	const id, uuid = "6988349663661260801", "0f8fad5b-d9cb-469f-a165-70867728950e"
	s := spec("bindings.postgresql", "v1", map[string]string{"connectionString": db.url})
	db.exec("CREATE TABLE orders (id bigint PRIMARY KEY); CREATE TYPE size AS ENUM ('small')")
	for _, mode := range []string{"cache_statement", "simple_protocol"} {
		b := newSQLBinding(t, with(s, "queryExecMode", mode))
		for typ, value := range map[string]string{
			"bigint": id, "numeric": "12345678901234567890.000000000000000000001", "float8": "0.1", "float4": "0.1", "bool": "true", "int": "null",
			"text": `"it's"`, "uuid": `"` + uuid + `"`, "jsonb": `{"id":` + id + `}`, "json": `{"a":[1.10]}`, "size": `"small"`,
			"time": `"12:30:00.5"`, "interval": `"1 day 02:00:00"`, "timestamp": `"2024-01-02T03:04:05.678901Z"`, "date": `"2024-01-02T00:00:00Z"`,
			"timestamptz": `"infinity"`, "decimal": `"NaN"`, "real": `"-Infinity"`, "inet": `"10.0.0.0/8"`, "macaddr": `"08:00:2b:01:02:03"`, "int4range": `"[1,5)"`,
		} {
			b.want("SELECT $1::"+typ, "["+value+"]", "[["+value+"]]")
		}
		b.want("SELECT $1::int, $2::int, '\\x00ff'::bytea, ''::text", "[2.0, 1e3]", `[[2,1000,"AP8=",""]]`)
		b.want(`SELECT '{{1,2},{3,NULL}}'::int[], '{}'::int[], '{"",NULL,"a,b"}'::text[], '{2024-01-02}'::date[], ARRAY['{"id":`+id+`}'::jsonb]`, "",
			`[[[[1,2],[3,null]],[],["",null,"a,b"],["2024-01-02T00:00:00Z"],[{"id":`+id+`}]]]`)
	}

	b := newSQLBinding(t, with(s, "connectionString", db.url+"&DateStyle=German&extra_float_digits=-5"))
	arrays := `[[` + id + `,2],["` + uuid + `"],[` + id + `,"a"],[0.5]]`
	b.want("SELECT $1::bigint[], $2::uuid[], $3::jsonb, $4::numeric[]", arrays, "["+arrays+"]")
	b.want("SELECT '2024-01-02'::date, 0.123456789012345::float8, ROW(1, 'a'::text)", "", `[["2024-01-02T00:00:00Z",0.123456789012345,[1,"a"]]]`)
	b.want("SELECT id FROM orders", "", "[]")
	require.Equal(t, "1", b.exec("INSERT INTO orders VALUES ($1)", "["+id+"]"))
	require.Equal(t, id, db.value("SELECT id FROM orders"))
	b.wantError("INSERT INTO orders VALUES ($1) RETURNING id", "["+id+"]", "duplicate key")
	b.wantError("SELECT 1/(2-x) FROM generate_series(1,3) x", "", "division by zero")
	b.wantError("SELECT $1::int", "[1.5]", "invalid input syntax")
	b.wantCommonErrors()
}

// The database of the data source name is empty.
func testMySQLBinding(t *testing.T, source string) {
	t.Helper()
	b := newSQLBinding(t, spec("bindings.mysql", "v1", map[string]string{"url": source}))
	b.exec(`CREATE TABLE orders (id BIGINT PRIMARY KEY, big BIGINT UNSIGNED, price DECIMAL(40,20), ratio DOUBLE, name TEXT, doc JSON,
		at DATETIME(6), opens TIME, paid BOOLEAN, scan BLOB, uuid UUID)`, "")
	b.want("SELECT * FROM orders", "", "null")
	require.Equal(t, "1", b.exec("INSERT INTO orders VALUES (?,?,?,?,?,?,?,?,?,?,?)", `[6988349663661260801, 18446744073709551615, 1234567890.12345678901234567891,
		0.1, "tea", {"id":6988349663661260801}, "2024-01-02 03:04:05.678901", "12:30:00", true, "ab", "0f8fad5b-d9cb-469f-a165-70867728950e"]`))
	b.exec("INSERT INTO orders (id) VALUES (?)", "[1e0]")
	// MariaDB's JSON is a name for LONGTEXT.
	const rows = `[{"id":1,"scan":null},{"at":"2024-01-02T03:04:05.678901Z","big":18446744073709551615,"doc":"{\"id\":6988349663661260801}","id":6988349663661260801,` +
		`"name":"tea","opens":"12:30:00","paid":1,"price":"1234567890.12345678901234567891","ratio":0.1,"scan":"YWI=","uuid":"0f8fad5b-d9cb-469f-a165-70867728950e"}]`
	b.want("SELECT * FROM orders ORDER BY id", "", rows)
	b.want("SELECT * FROM orders ORDER BY id LIMIT ?", "[2]", rows)
	b.want("SELECT NULL AS nothing", "", `[{"nothing":null}]`)
	b.want("SELECT JSON_ARRAY(?, ?, ?) AS numbers", "[1.10, -2.5E-3, 0.10000000000000000001]", `[{"numbers":"[1.1, -0.0025, \"0.10000000000000000001\"]"}]`)

	b.wantError("INSERT INTO orders (id) VALUES (?)", "[1]", "Duplicate entry")
	b.wantError("SELECT id * 2 FROM orders ORDER BY id", "", "out of range")
	b.exec("CREATE PROCEDURE fails() BEGIN SELECT 1; SELECT 2; SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'too late'; END", "")
	b.wantError("CALL fails()", "", "too late")
	b.wantCommonErrors()
}
