// Package condition compiles the conditions that users write in the language CEL.
//
// Deprecated: The code is in pkg/internal/settings/celexpr. This package stays for programs that import it.
package condition

import (
	"cel.dev/cel-go/cel"

	"github.com/hyperdapr/dapr/pkg/internal/settings/celexpr"
)

// Compile returns the program of a condition. The error names the position of the mistake. The
// example is a condition for the same variables.
func Compile(env *cel.Env, text, example string) (celexpr.Evaluator, error) {
	return celexpr.Condition(env, text, example)
}
