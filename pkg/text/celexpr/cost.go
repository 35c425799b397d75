package celexpr

import (
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// A step is one operation, or bytesPerStep bytes that are read or allocated. So the limit of steps also limits memory.
const (
	bytesPerStep = 4
	// The approximate sizes of cel-go's lists and maps, in bytes.
	listBytes, elementBytes = 128, 16
	mapBytes, entryBytes    = 384, 64
)

// fixedCost returns the steps of an expression that do not depend on values. It counts all branches, and each loop once.
func fixedCost(e ast.Expr) (steps int64) {
	ast.PostOrderVisit(e, ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.IdentKind, ast.LiteralKind:
		case ast.ListKind:
			steps += int64(listBytes+elementBytes*e.AsList().Size()) / bytesPerStep
		case ast.MapKind:
			steps += int64(mapBytes+entryBytes*e.AsMap().Size()) / bytesPerStep
		default:
			steps++
		}
	}))
	return steps
}

// chargeRange charges for the start of a loop, which copies the keys of a map.
func (m *meter) chargeRange(v ref.Val) {
	if entries, ok := v.(traits.Mapper); ok {
		m.charge(size(entries))
	}
}

// chargeText charges for reading or copying a value that is a string or bytes.
func (m *meter) chargeText(v ref.Val) { m.charge(textBytes(v) / bytesPerStep) }

// chargeBinary charges for a call with two operands.
func (m *meter) chargeBinary(function string, left, right ref.Val) {
	switch function {
	case operators.Add, overloads.Contains:
		m.chargeText(left)
		m.chargeText(right)
	case overloads.Matches:
		m.charge((textBytes(left) + 1) * textBytes(right) / bytesPerStep)
	case operators.In:
		if list, ok := right.(traits.Lister); ok {
			for i := list.Iterator(); i.HasNext() == types.True; {
				m.charge(1)
				m.chargeComparison(left, i.Next())
			}
			return
		}
		m.chargeText(left)
	default:
		m.chargeComparison(left, right)
	}
}

// chargeComparison charges for the parts that two values have in common, as if all of them were equal.
func (m *meter) chargeComparison(left, right ref.Val) {
	switch l := left.(type) {
	case traits.Lister:
		if r, ok := right.(traits.Lister); ok && size(l) == size(r) {
			for i := range types.Int(size(l)) {
				m.charge(1)
				m.chargeComparison(l.Get(i), r.Get(i))
			}
		}
	case traits.Mapper:
		if r, ok := right.(traits.Mapper); ok && size(l) == size(r) {
			for i := l.Iterator(); i.HasNext() == types.True; {
				key := i.Next()
				m.charge(1)
				other, _ := r.Find(key) // nil costs nothing
				m.chargeComparison(l.Get(key), other)
			}
		}
	default:
		m.charge(min(textBytes(left), textBytes(right)) / bytesPerStep)
	}
}

// textBytes returns the length of a string or bytes, and 0 for other values. CEL's Size would count the characters.
func textBytes(v ref.Val) int64 {
	switch text := v.(type) {
	case types.String:
		return int64(len(text))
	case types.Bytes:
		return int64(len(text))
	}
	return 0
}

func size(container traits.Sizer) int64 {
	n, _ := container.Size().(types.Int)
	return int64(n)
}
