package celexpr

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// This file computes values from JSON documents, with expressions that users write in the language CEL.

// ErrNoField means that an expression reads a field that the document does not have.
var ErrNoField = errors.New("no such field")

// Document returns the field of a document at a path as valid JSON, or nil if it has none. Without a path, it returns the
// whole document. It does not block.
type Document func(path ...string) json.RawMessage

// Variable is the one variable of some expressions, which holds the document.
type Variable struct {
	name, content string
	// Env returns the environment of the expressions. It takes a millisecond to build, so only its first call does that.
	Env func() (*cel.Env, error)
}

// NewVariable declares a variable. content selects the part of it that has the user's fields, such as event.data.
func NewVariable(name string, t *cel.Type, content string) Variable {
	return Variable{name, content, sync.OnceValues(func() (*cel.Env, error) {
		return cel.NewEnv(cel.CustomTypeAdapter(exactNumbers{}), cel.Variable(name, t))
	})}
}

// Value is a compiled expression. It is safe for concurrent use.
type Value struct {
	text, variable string
	// path is set if the expression only selects a field. Its JSON then passes unchanged, and the document is not decoded.
	path    []string
	program Evaluator
}

// CompileText is Compile for an expression that is used with Value.Text.
func (v Variable) CompileText(text string) (*Value, error) {
	return v.Compile(text, "a string or a whole number", types.StringKind, types.IntKind, types.UintKind, types.DoubleKind)
}

// Compile reads an expression whose result must have one of some kinds. wanted describes these for the error.
func (v Variable) Compile(text, wanted string, kinds ...types.Kind) (*Value, error) {
	e, err := v.Env()
	if err != nil {
		return nil, err
	}
	checked, err := Check(e, text)
	if err != nil {
		if word := strings.TrimSpace(text); !strings.ContainsAny(word, ` .'"([{`) && len(word) <= 100 {
			return nil, fmt.Errorf(`%w; this is a CEL expression, so write %s.%s for a field, or "'%[3]s'" for a constant`, err, v.content, word)
		}
		return nil, err
	}
	if t := checked.OutputType(); t.Kind() != types.DynKind && !slices.Contains(kinds, t.Kind()) {
		return nil, fmt.Errorf("%q is a %s, not %s", text, t, wanted)
	}
	program, err := Program(e, checked)
	return &Value{text: text, variable: v.name, path: fieldPath(checked.NativeRep().Expr()), program: program}, err
}

// fieldPath returns a and b for event.a.b, and nil for any other kind of expression.
func fieldPath(e ast.Expr) []string {
	var path []string
	for e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly() {
		path = slices.Insert(path, 0, e.AsSelect().FieldName())
		e = e.AsSelect().Operand()
	}
	if e.Kind() != ast.IdentKind {
		return nil
	}
	return path
}

// JSON returns the value for a document. The error names the expression, and may quote the document.
func (v *Value) JSON(ctx context.Context, d Document) (json.RawMessage, error) {
	if v.path != nil {
		if data := d(v.path...); data != nil {
			return data, nil
		}
		return nil, fmt.Errorf("%.200s: the %s has %w", v.text, v.variable, ErrNoField)
	}
	data, err := v.eval(ctx, d())
	if errors.Is(err, ErrInterrupted) || errors.Is(err, ErrTooCostly) {
		return nil, fmt.Errorf("%.200s: %w", v.text, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%.200s: %w", v.text, evalError(fmt.Sprintf("%.200s", err))) // CEL can quote a field of any size
	}
	return data, nil
}

// MissingField returns the name of the field for an ErrNoField of JSON. It returns "" unless the expression has that
// name, because a computed one can be a value of the document.
func (v *Value) MissingField(d Document, err error) string {
	for i := range v.path {
		if d(v.path[:i+1]...) == nil {
			return strings.Join(v.path[:i+1], ".")
		}
	}
	text, _ := errors.AsType[evalError](err)
	name := strings.TrimPrefix(string(text), "no such key: ")
	for _, spelled := range []string{"." + name, `"` + name + `"`, "'" + name + "'"} {
		if strings.Contains(v.text, spelled) {
			return name
		}
	}
	return ""
}

// evalError is the text of an error of CEL.
type evalError string

func (e evalError) Error() string { return string(e) }

// Is compares text, because cel-go does not export the type of its errors for missing fields.
func (e evalError) Is(target error) bool {
	return target == ErrNoField && strings.HasPrefix(string(e), "no such key")
}

func (v *Value) eval(ctx context.Context, document json.RawMessage) (json.RawMessage, error) {
	var decoded any
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	if err := decoder.Decode(&decoded); err != nil {
		return nil, err
	}
	result, _, err := v.program.ContextEval(ctx, map[string]any{v.variable: decoded})
	if err != nil {
		return nil, err
	}
	w := converter{room: maxComputed + 2*len(document), variable: v.variable}
	native, err := w.native(result)
	if err != nil {
		return nil, err
	}
	return json.Marshal(native)
}

// Text returns the value for a document as TextOf does. The error names the expression, and may quote the document.
func (v *Value) Text(ctx context.Context, d Document) (string, error) {
	data, err := v.JSON(ctx, d)
	if err != nil {
		return "", err
	}
	text, err := TextOf(data)
	if err != nil {
		return "", fmt.Errorf("%.200s %w", v.text, err)
	}
	return text, nil
}

// TextOf returns a valid JSON value as an id: a string that is not empty, or the digits of a whole number. The error is
// a sentence without its subject.
func TextOf(data json.RawMessage) (string, error) {
	var id string
	switch {
	case data[0] == '"':
		_ = json.Unmarshal(data, &id) // it is a valid string
	case isInteger(string(data)):
		id = string(data)
	default:
		// Some programs write 42 as 42.0. From 2^53 on, that form can stand for several numbers.
		number, err := strconv.ParseFloat(string(data), 64)
		if err != nil || number != math.Trunc(number) || math.Abs(number) >= 1<<53 {
			return "", fmt.Errorf("is %s, not a string or a whole number", describe(data))
		}
		id = strconv.FormatInt(int64(number), 10)
	}
	switch {
	case id == "":
		return "", errors.New("is empty")
	case strings.ContainsRune(id, utf8.RuneError): // different invalid texts would become the same id
		return "", errors.New("is not valid UTF-8")
	}
	return id, nil
}

// describe names a JSON value without the content of objects and lists, which must stay out of logs.
func describe(data json.RawMessage) string {
	switch data[0] {
	case '{':
		return "an object"
	case '[':
		return "a list"
	}
	return fmt.Sprintf("%.40s", data)
}

func isInteger(number string) bool { return strings.Trim(number, "-0123456789") == "" }

// exactNumbers gives CEL the whole numbers of a document as integers. As doubles, large ones would lose digits, and
// string() would write them with an exponent.
type exactNumbers struct{}

// NativeToValue implements types.Adapter.
func (a exactNumbers) NativeToValue(value any) ref.Val {
	switch v := value.(type) {
	case map[string]any:
		return types.NewStringInterfaceMap(a, v)
	case []any:
		return types.NewDynamicList(a, v)
	case json.Number:
		if i, err := v.Int64(); err == nil {
			return types.Int(i)
		}
		if u, err := strconv.ParseUint(string(v), 10, 64); err == nil {
			return types.Uint(u)
		}
		if f, err := v.Float64(); err == nil && !isInteger(string(v)) {
			return types.Double(f)
		}
		return types.NewErr("the number %.40s does not fit into 64 bits", v)
	}
	return types.DefaultTypeAdapter.NativeToValue(value)
}

// maxComputed is how many bytes a computed value may have, beside twice the size of its document. A few cheap steps can
// repeat a large field very often.
const maxComputed = 1 << 20

// converter turns the result of an expression into values for json.Marshal.
type converter struct {
	// room is roughly how many more bytes of JSON there may be.
	room     int
	variable string
}

func (c *converter) native(value ref.Val) (any, error) {
	if c.room--; c.room < 0 {
		return nil, fmt.Errorf("the result is larger than %d MiB plus twice the %s", maxComputed>>20, c.variable)
	}
	switch v := value.(type) {
	case *types.Err:
		return nil, v
	case types.Null:
		return json.RawMessage("null"), nil
	case types.Double:
		if math.Abs(float64(v)) >= 1<<53 { // json.Marshal would write digits that only look exact
			return json.Number(strconv.FormatFloat(float64(v), 'e', -1, 64)), nil
		}
		return float64(v), nil
	case types.Bool, types.Int, types.Uint, types.Timestamp:
		return v.Value(), nil
	case types.Duration:
		return v.ConvertToType(types.StringType).Value(), nil
	case types.String:
		c.room -= len(v)
		return string(v), nil
	case types.Bytes:
		c.room -= len(v)
		return []byte(v), nil
	case traits.Mapper:
		return c.object(v)
	case traits.Lister:
		list := []any{}
		for i := v.Iterator(); i.HasNext() == types.True; {
			item, err := c.native(i.Next())
			if err != nil {
				return nil, err
			}
			list = append(list, item)
		}
		return list, nil
	}
	return nil, fmt.Errorf("JSON cannot hold a %s", value.Type().TypeName())
}

func (c *converter) object(m traits.Mapper) (any, error) {
	if fromDocument, ok := m.Value().(map[string]any); ok { // its numbers keep their digits
		data, err := json.Marshal(fromDocument)
		c.room -= len(data)
		return json.RawMessage(data), err
	}
	object := make(map[string]any)
	for i := m.Iterator(); i.HasNext() == types.True; {
		key := i.Next()
		name, ok := key.(types.String)
		if !ok {
			return nil, fmt.Errorf("a map has a key of the type %s: JSON has only strings as keys", key.Type().TypeName())
		}
		c.room -= len(name)
		item, err := c.native(m.Get(key))
		if err != nil {
			return nil, err
		}
		object[string(name)] = item
	}
	return object, nil
}
