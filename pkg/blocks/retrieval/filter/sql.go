package filter

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// SQLite returns a condition that is never NULL, and args with its parameters appended. They are numbered, as in ?3,
// so the rest of the statement must number its own too. Names and values are only in the parameters.
//
// column is trusted SQL with the name of its table, such as "d.fields". It has what json.Marshal writes for the
// decoded document, as text or through jsonb(). So it has no duplicate keys, and only the numbers of a float64.
func SQLite(e *Expr, column string, args []any) (string, []any) {
	c := &compiler{column: column, mark: "?", args: args}
	condition := c.compile(e, c.sqlite)
	return condition, c.args
}

// Postgres is SQLite for a jsonb column of PostgreSQL. Its parameters, such as $3, are of type string and []string.
func Postgres(e *Expr, column string, args []any) (string, []any) {
	c := &compiler{column: column, mark: "$", args: args}
	condition := c.compile(e, c.postgres)
	return condition, c.args
}

// SQLitePath returns the parameter with which SQLite's JSON functions find a path.
func SQLitePath(path []string) string {
	var b strings.Builder
	b.WriteByte('$')
	for _, key := range path {
		b.WriteString(`."` + pathEscaper.Replace(key) + `"`)
	}
	return b.String()
}

var pathEscaper = strings.NewReplacer(`"`, `\u0022`, `\`, `\u005c`)

// PostgresPath returns the jsonb value at a path, which is NULL if there is none, and args with the keys appended.
func PostgresPath(path []string, column string, args []any) (string, []any) {
	for _, key := range path {
		args = append(args, key)
		column += fmt.Sprintf(" -> $%d::text", len(args))
	}
	return "(" + column + ")", args
}

var signs = map[Op]string{Greater: ">", GreaterOrEqual: ">=", Less: "<", LessOrEqual: "<="}

type compiler struct {
	column string
	mark   string // begins a parameter
	args   []any
}

func (c *compiler) param(value any) string {
	c.args = append(c.args, value)
	return c.mark + strconv.Itoa(len(c.args))
}

func (c *compiler) compile(e *Expr, leaf func(*Expr) string) string {
	switch {
	case e == nil, e.Op == And && len(e.Children) == 0:
		return "TRUE"
	case e.Op == Not:
		return "(NOT " + c.compile(e.Children[0], leaf) + ")"
	case e.Op != And && e.Op != Or:
		return leaf(e)
	}
	parts := make([]string, len(e.Children))
	for i, child := range e.Children {
		parts[i] = c.compile(child, leaf)
	}
	if e.Op == Or {
		return "(" + strings.Join(parts, " OR ") + ")"
	}
	return "(" + strings.Join(parts, " AND ") + ")"
}

// sqlite passes values as JSON, so that one parser reads the numbers of the filter and of the document.
func (c *compiler) sqlite(e *Expr) string {
	// Each key but the last adds a table with the elements of an array, or else with the key's only value.
	var tables []string
	parent, last := c.column, len(e.Path)-1
	for i := range last {
		tables = append(tables, fmt.Sprintf("json_each(CASE json_type(%[1]s, %[2]s) WHEN 'array' THEN %[1]s -> %[2]s ELSE '[' || (%[1]s -> %[2]s) || ']' END) step%[3]d",
			parent, c.param(SQLitePath(e.Path[i:i+1])), i))
		parent = fmt.Sprintf("(CASE step%[1]d.type WHEN 'object' THEN step%[1]d.value END)", i)
	}
	exists := func(test string) string {
		if tables == nil {
			return "(" + test + ")"
		}
		return "EXISTS (SELECT 1 FROM " + strings.Join(tables, " CROSS JOIN ") + " WHERE " + test + ")"
	}
	field := parent + ", " + c.param(SQLitePath(e.Path[last:]))
	if e.Op == Exists {
		return exists("json_type(" + field + ") IS NOT NULL")
	}
	values := c.param(JSON(append([]any{}, e.Values...))) // never null
	test := "(replace(element.type, 'integer', 'real'), ifnull(element.atom, 0)) IN " +
		"(SELECT replace(wanted.type, 'integer', 'real'), ifnull(wanted.atom, 0) FROM json_each(" + values + ") wanted)"
	if e.Op != In {
		types := "'integer', 'real'"
		if _, ok := e.Values[0].(string); ok {
			types = "'text'"
		}
		test = fmt.Sprintf("element.type IN (%s) AND element.atom %s json_extract(%s, '$[0]')", types, signs[e.Op], values)
	}
	// json_each gives a scalar without a key, the elements of an array with numbers, and those of an object with names.
	tables = append(tables, "json_each("+field+") element")
	return exists("typeof(element.key) <> 'text' AND " + test)
}

// jsonPath returns a path in SQL/JSON. In its lax mode, a key also applies to each element of an array.
func jsonPath(path []string) string {
	text := "lax $"
	for _, key := range path {
		text += "." + JSON(key)
	}
	return text
}

func (c *compiler) postgres(e *Expr) string {
	var field, test string
	switch {
	case len(e.Path) == 1:
		field, c.args = PostgresPath(e.Path, c.column, c.args)
	case e.Op == Exists:
		field = "jsonb_path_query_first(" + c.column + ", " + c.param(jsonPath(e.Path)) + "::text::jsonpath)"
	default:
		field = "jsonb_path_query_array(" + c.column + ", " + c.param(jsonPath(e.Path)+"[*]") + "::text::jsonpath)"
	}
	switch e.Op {
	case Exists:
		return "(" + field + " IS NOT NULL)"
	case In: // a scalar contains itself, and an array its scalars
		values := make([]string, len(e.Values))
		for i, value := range e.Values {
			values[i] = JSON(value)
		}
		return "((" + field + " @> ANY (" + c.param(values) + "::text[]::jsonb[])) IS TRUE)"
	}
	if text, ok := e.Values[0].(string); ok {
		test = `'string' AND (element #>> '{}') COLLATE "C" ` + signs[e.Op] + " " + c.param(text) + "::text"
	} else {
		test = "'number' AND element " + signs[e.Op] + " " + c.param(JSON(e.Values[0])) + "::text::jsonb"
	}
	return "EXISTS (SELECT FROM jsonb_array_elements('[]'::jsonb || " + field + ") element WHERE jsonb_typeof(element) = " + test + ")"
}

// JSON encodes the argument of a statement: a list, or a value that Parse or a block has checked.
func JSON(value any) string {
	text, _ := json.Marshal(value) // those admit only what JSON can express
	return string(text)
}
