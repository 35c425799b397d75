package cmdutil

import (
	"runtime"

	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// Env is an environment in the form of os.Environ. Commands read variables only
// from it, and pass it on to the programs that they start.
type Env []string

// Lookup returns the value of a variable and whether it is set. On Windows the
// case of the name does not matter.
func (e Env) Lookup(name string) (string, bool) { return environ.Lookup(e, name) }

// Get returns the value of a variable, or "".
func (e Env) Get(name string) string { return environ.Get(e, name) }

// Home returns the user's home directory and the name of the variable that holds it.
// The directory is "" when the variable is not set.
func (e Env) Home() (dir, variable string) {
	variable = environ.HomeVariable(runtime.GOOS)
	return e.Get(variable), variable
}
