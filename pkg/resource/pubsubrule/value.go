package pubsubrule

import (
	"cel.dev/cel-go/common/types"

	"github.com/hyperdapr/dapr/pkg/text/celexpr"
)

func compileID(text string) (*celexpr.Value, error) { return eventVariable.CompileText(text) }

func compileInput(text string) (*celexpr.Value, error) {
	return eventVariable.Compile(text, "a value that JSON can hold", types.StringKind, types.IntKind, types.UintKind, types.DoubleKind, types.BoolKind,
		types.BytesKind, types.NullTypeKind, types.ListKind, types.MapKind, types.TimestampKind, types.DurationKind)
}
