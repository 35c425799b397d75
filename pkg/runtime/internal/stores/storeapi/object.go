package storeapi

import (
	"errors"
	"fmt"
	"math"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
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
