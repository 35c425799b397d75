package celexpr

import (
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// probeFunction marks a part of an expression whose value the meter must see. No expression can name it.
const probeFunction = "@probe"

// probe charges for what is about to be done with a value.
type probe func(*meter, ref.Val)

// instrumentation puts probes around the parts of an expression that determine its cost. It replaces cel.CostLimit, whose
// bookkeeping takes quadratic time in a loop, and which counts one step for most operations on dynamic values of any size.
type instrumentation struct {
	factory ast.ExprFactory
	nextID  int64
	probes  map[int64]probe
	// binaryCalls is the number of calls that need a place in meter.leftOperands.
	binaryCalls int
}

// instrument returns a copy of the expression with probes. Its program needs the instrumentation's decorator.
func instrument(checked *ast.AST) (*ast.AST, *instrumentation) {
	probed := ast.Copy(checked)
	in := &instrumentation{factory: ast.NewExprFactory(), nextID: ast.MaxID(probed), probes: make(map[int64]probe)}
	ast.PostOrderVisit(probed.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.ComprehensionKind:
			e.SetKindCase(in.loop(e.ID(), e.AsComprehension()))
		case ast.CallKind:
			e.SetKindCase(in.call(e.ID(), e.AsCall()))
		default:
		}
	}))
	return probed, in
}

func (in *instrumentation) wrap(e ast.Expr, p probe) ast.Expr {
	in.nextID++
	in.probes[in.nextID] = p
	return in.factory.NewCall(in.nextID, probeFunction, e)
}

// loop charges for each iteration when it evaluates the loop's condition.
func (in *instrumentation) loop(id int64, c ast.ComprehensionExpr) ast.Expr {
	iteration := 1 + fixedCost(c.LoopCondition()) + fixedCost(c.LoopStep())
	condition := in.wrap(c.LoopCondition(), func(m *meter, _ ref.Val) { m.charge(iteration) })
	values := in.wrap(c.IterRange(), (*meter).chargeRange)
	return in.factory.NewComprehensionTwoVar(id, values, c.IterVar(), c.IterVar2(), c.AccuVar(), c.AccuInit(), condition, c.LoopStep(), c.Result())
}

// call charges for a call when its last operand is known.
func (in *instrumentation) call(id int64, c ast.CallExpr) ast.Expr {
	function := c.FunctionName()
	var operands []ast.Expr
	if c.IsMemberFunction() {
		operands = append(operands, c.Target())
	}
	operands = append(operands, c.Args()...)
	// The loops of map and filter append in place only if that step keeps its shape. Otherwise they take quadratic time.
	appends := function == operators.Add && operands[1].Kind() == ast.ListKind
	switch {
	case hasFixedCost(function), appends:
	case len(operands) == 1:
		operands[0] = in.wrap(operands[0], (*meter).chargeText)
	case len(operands) == 2:
		slot := in.binaryCalls
		in.binaryCalls++
		operands[0] = in.wrap(operands[0], func(m *meter, left ref.Val) { m.leftOperands[slot] = left })
		operands[1] = in.wrap(operands[1], func(m *meter, right ref.Val) { m.chargeBinary(function, m.leftOperands[slot], right) })
	}
	if c.IsMemberFunction() {
		return in.factory.NewMemberCall(id, function, operands[0], operands[1:]...)
	}
	return in.factory.NewCall(id, function, operands...)
}

func hasFixedCost(function string) bool {
	switch function {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.NotStrictlyFalse, operators.Index:
		return true
	}
	return false
}

// decorate implements interpreter.InterpretableDecoratorV2.
func (in *instrumentation) decorate(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	if call, ok := step.(interpreter.InterpretableCall); ok && call.Function() == probeFunction {
		return &probedStep{call.Args()[0], in.probes[call.ID()]}, nil
	}
	return step, nil
}

// probedStep passes the value of a step to its probe.
type probedStep struct {
	interpreter.InterpretableV2
	probe probe
}

// Exec implements interpreter.InterpretableV2.
func (s *probedStep) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	value := s.InterpretableV2.Exec(frame)
	m, _ := frame.ResolveName(meterVariable)
	s.probe(m.(*meter), value)
	return value
}

// Eval implements interpreter.Interpretable.
func (s *probedStep) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, s.Exec)
}
