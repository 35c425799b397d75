package eventrule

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
	"unicode/utf8"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"

	"github.com/hyperdapr/dapr/pkg/internal/settings/celexpr"
)

// Event returns the field of a CloudEvent at a path as valid JSON, or nil if it has none. Without a path, it returns the
// whole event. It does not block.
type Event func(path ...string) json.RawMessage

// Value is a compiled expression for an id or an input.
type Value struct {
	text string
	// path is set if the expression only selects a field. Its JSON then passes unchanged, and the event is not decoded.
	path    []string
	program cel.Program
}

func compileID(text string) (*Value, error) {
	return compile(text, "a string or a whole number", types.StringKind, types.IntKind, types.UintKind, types.DoubleKind)
}

func compileInput(text string) (*Value, error) {
	return compile(text, "a value that JSON can hold", types.StringKind, types.IntKind, types.UintKind, types.DoubleKind, types.BoolKind,
		types.BytesKind, types.NullTypeKind, types.ListKind, types.MapKind, types.TimestampKind, types.DurationKind)
}

func compile(text, wanted string, kinds ...types.Kind) (*Value, error) {
	e, err := env()
	if err != nil {
		return nil, err
	}
	checked, err := celexpr.Check(e, text)
	if err != nil {
		if word := strings.TrimSpace(text); !strings.ContainsAny(word, ` .'"([{`) && len(word) <= 100 {
			return nil, fmt.Errorf(`%w; this is a CEL expression, so write event.data.%s for a field, or "'%[2]s'" for a constant`, err, word)
		}
		return nil, err
	}
	if t := checked.OutputType(); t.Kind() != types.DynKind && !slices.Contains(kinds, t.Kind()) {
		return nil, fmt.Errorf("%q is a %s, not %s", text, t, wanted)
	}
	program, err := celexpr.Program(e, checked)
	return &Value{text: text, path: fieldPath(checked.NativeRep().Expr()), program: program}, err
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

// JSON returns the value for an event. The error names the expression.
func (v *Value) JSON(ctx context.Context, e Event) (json.RawMessage, error) {
	data, err := v.eval(ctx, e)
	if err == nil {
		return data, nil
	}
	return nil, fmt.Errorf("%.200s: %.200s", v.text, err.Error()) // CEL can quote a field of any size
}

func (v *Value) eval(ctx context.Context, e Event) (json.RawMessage, error) {
	if v.path != nil {
		if data := e(v.path...); data != nil {
			return data, nil
		}
		return nil, errors.New("the event has no such field")
	}
	var fields map[string]any
	decoder := json.NewDecoder(bytes.NewReader(e()))
	decoder.UseNumber()
	if err := decoder.Decode(&fields); err != nil {
		return nil, err
	}
	result, _, err := v.program.ContextEval(ctx, map[string]any{variable: fields})
	if err != nil {
		return nil, err
	}
	w := converter{room: maxComputed + 2*len(e())}
	native, err := w.native(result)
	if err != nil {
		return nil, err
	}
	return json.Marshal(native)
}

// Text returns the value for an event as an id: a string that is not empty, or the digits of a whole number.
func (v *Value) Text(ctx context.Context, e Event) (string, error) {
	data, err := v.JSON(ctx, e)
	if err != nil {
		return "", err
	}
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
			return "", fmt.Errorf("%.200s is %s, not a string or a whole number", v.text, describe(data))
		}
		id = strconv.FormatInt(int64(number), 10)
	}
	switch {
	case id == "":
		return "", fmt.Errorf("%.200s is empty", v.text)
	case strings.ContainsRune(id, utf8.RuneError): // different invalid texts would become the same id
		return "", fmt.Errorf("%.200s is not valid UTF-8", v.text)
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

// exactNumbers gives CEL the whole numbers of an event as integers. As doubles, large ones would lose digits, and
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

// maxComputed is how many bytes a computed value may have, beside twice the size of its event. A few cheap steps can
// repeat a large field very often.
const maxComputed = 1 << 20

// converter turns the result of an expression into values for json.Marshal.
type converter struct {
	// room is roughly how many more bytes of JSON there may be.
	room int
}

func (c *converter) native(value ref.Val) (any, error) {
	if c.room--; c.room < 0 {
		return nil, fmt.Errorf("the result is larger than %d MiB plus twice the event", maxComputed>>20)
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
	if fromEvent, ok := m.Value().(map[string]any); ok { // its numbers keep their digits
		data, err := json.Marshal(fromEvent)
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
