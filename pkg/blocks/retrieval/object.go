package retrieval

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
)

// MaxDepth limits the nesting of objects and arrays in what is stored.
const MaxDepth = 32

// CheckObject returns an error if not every driver can store and filter a decoded JSON object.
func CheckObject(object map[string]any) error { return check(object, 1) }

func check(value any, depth int) error {
	var inner []any
	switch v := value.(type) {
	case string:
		if !filter.IsText(v) {
			return errors.New("keys and strings must be UTF-8 without NUL characters")
		}
		return nil
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Errorf("%v is not a finite number", v)
		}
		return nil
	case []any:
		inner = v
	case map[string]any:
		for key, element := range v {
			inner = append(inner, key, element)
		}
	default:
		return nil
	}
	if depth > MaxDepth {
		return fmt.Errorf("objects and arrays are nested more than %d levels deep", MaxDepth)
	}
	for _, element := range inner {
		if err := check(element, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// Object is Struct.AsMap, which would turn NaN and the infinities into strings, where no check could find them.
func Object(s *structpb.Struct) map[string]any {
	object := make(map[string]any, len(s.GetFields()))
	for key, value := range s.GetFields() {
		object[key] = plain(value)
	}
	return object
}

func plain(value *structpb.Value) any {
	switch v := value.GetKind().(type) {
	case *structpb.Value_NumberValue:
		return v.NumberValue
	case *structpb.Value_StructValue:
		return Object(v.StructValue)
	case *structpb.Value_ListValue:
		list := make([]any, len(v.ListValue.GetValues()))
		for i, element := range v.ListValue.GetValues() {
			list[i] = plain(element)
		}
		return list
	}
	return value.AsInterface()
}

// DecodeContent decodes a document that a block has checked. Its numbers are json.Number, which keeps all digits.
func DecodeContent(content []byte) (fields map[string]any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.UseNumber()
	err = decoder.Decode(&fields)
	return fields, err
}
