// Package celexpr compiles the expressions that users write in the language CEL. It also evaluates them on JSON
// documents.
package celexpr

import (
	"fmt"
	"time"

	"cel.dev/cel-go/cel"
)

// The limits of one expression, so that none can keep the sidecar busy: its length in bytes,
// and the steps and the duration of an evaluation. The steps take about a second of CPU time.
const (
	maxLength = 10_000
	maxSteps  = 10_000_000
	timeout   = 5 * time.Second
)

// Check parses an expression and checks its types. The error names the position of the mistake.
func Check(env *cel.Env, text string) (*cel.Ast, error) {
	if len(text) > maxLength {
		return nil, fmt.Errorf("the expression has %d bytes; the limit is %d", len(text), maxLength)
	}
	ast, issues := env.Compile(text)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, fmt.Errorf("column %d of %q: %s", first.Location.Column()+1, text, first.Message)
	}
	return ast, nil
}

// Program returns the program of a checked expression. An evaluation fails when it would take too many steps, or with
// ErrInterrupted.
func Program(env *cel.Env, ast *cel.Ast, options ...cel.ProgramOption) (Evaluator, error) {
	probed, in := instrument(ast.NativeRep())
	program, err := env.PlanProgram(probed, append(options, cel.CustomDecoratorV2(in.decorate))...)
	if err != nil {
		return nil, err
	}
	return meteredProgram{program, in.binaryCalls}, nil
}

// Condition returns the program of an expression that is true or false. The example is a condition for the same variables.
func Condition(env *cel.Env, text, example string, options ...cel.ProgramOption) (Evaluator, error) {
	ast, err := Check(env, text)
	if err != nil {
		return nil, err
	}
	if t := ast.OutputType(); !t.IsExactType(cel.BoolType) && !t.IsExactType(cel.DynType) {
		return nil, fmt.Errorf("%q is a %s; write a condition, such as %s", text, t, example)
	}
	return Program(env, ast, options...)
}
