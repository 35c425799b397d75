package celexpr

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

const (
	// checkInterval is the number of steps between two checks of the clock and the context. The first check starts the
	// clock, so a short evaluation never times out, however long the process is paused.
	checkInterval = 1000
	// meterVariable holds the meter of an evaluation. No expression can name it.
	meterVariable = "@meter"
)

// ErrInterrupted means that an evaluation has timed out, or that its context has ended. Unlike other errors it says
// nothing about the input, so another attempt can succeed.
var ErrInterrupted = errors.New("the evaluation was interrupted")

// ErrTooCostly means that an evaluation would take too many steps for its input.
var ErrTooCostly = fmt.Errorf("cost limit exceeded: the expression takes more than %d steps; avoid nested loops, or use shorter lists", maxSteps)

// Evaluator is the part of cel.Program that a caller of Program needs. Its methods block for at most the time limit of an
// evaluation, and can return ErrTooCostly and ErrInterrupted.
type Evaluator interface {
	Eval(variables any) (ref.Val, *cel.EvalDetails, error)
	ContextEval(ctx context.Context, variables any) (ref.Val, *cel.EvalDetails, error)
}

// meteredProgram gives each evaluation a meter.
type meteredProgram struct {
	program     cel.Program
	binaryCalls int
}

// Eval implements Evaluator.
func (p meteredProgram) Eval(variables any) (ref.Val, *cel.EvalDetails, error) {
	return p.ContextEval(context.Background(), variables)
}

// ContextEval implements Evaluator.
func (p meteredProgram) ContextEval(ctx context.Context, variables any) (ref.Val, *cel.EvalDetails, error) {
	activation, err := interpreter.NewActivation(variables)
	if err != nil {
		return nil, nil, err
	}
	m := &meter{Activation: activation, ctx: ctx, nextCheck: checkInterval, leftOperands: make([]ref.Val, p.binaryCalls)}
	result, details, err := p.program.Eval(m)
	if m.err != nil {
		return nil, details, m.err
	}
	return result, details, err
}

// meter counts the steps of one evaluation, and ends it at a limit. It also holds the evaluation's variables.
type meter struct {
	interpreter.Activation
	ctx              context.Context //nolint:containedctx // a meter lives for one call
	steps, nextCheck int64
	// deadline is zero before the first check.
	deadline time.Time
	// leftOperands keeps the left operand of each call while its right one is evaluated.
	leftOperands []ref.Val
	// err is why the meter has ended the evaluation.
	err error
}

// ResolveName implements interpreter.Activation.
func (m *meter) ResolveName(name string) (any, bool) {
	if name == meterVariable {
		return m, true
	}
	return m.Activation.ResolveName(name)
}

// charge counts steps before they are taken. At a limit it panics, as cel-go's own limit does, because the operators
// || and && would ignore an error. Program.Eval recovers.
func (m *meter) charge(steps int64) {
	m.steps += steps
	if m.steps < m.nextCheck {
		return
	}
	m.nextCheck = min(m.steps+checkInterval, maxSteps+1)
	if m.err = m.check(); m.err != nil {
		panic(interpreter.EvalCancelledError{Message: m.err.Error()})
	}
}

func (m *meter) check() error {
	switch {
	case m.steps > maxSteps:
		return ErrTooCostly
	case m.ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrInterrupted, context.Cause(m.ctx))
	case m.deadline.IsZero():
		m.deadline = time.Now().Add(timeout)
	case time.Now().After(m.deadline):
		return fmt.Errorf("%w after %s: simplify the expression, or give the sidecar more CPU time", ErrInterrupted, timeout)
	}
	return nil
}
