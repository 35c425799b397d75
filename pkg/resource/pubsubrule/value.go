package pubsubrule

import (
	"cel.dev/cel-go/common/types"

	"github.com/hyperdapr/dapr/pkg/text/celexpr"
)

// Value is a compiled expression for an id or an input.
type Value = celexpr.Value

func compileID(text string) (*Value, error) { return eventVariable.CompileText(text) }

func compileInput(text string) (*Value, error) {
	return eventVariable.Compile(text, "a value that JSON can hold", types.StringKind, types.IntKind, types.UintKind, types.DoubleKind, types.BoolKind,
		types.BytesKind, types.NullTypeKind, types.ListKind, types.MapKind, types.TimestampKind, types.DurationKind)
}
