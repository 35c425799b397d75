package cmdutil

import (
	"runtime"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/home"
)

// Env is an environment in the form of os.Environ. Commands read variables only
// from it, and pass it on to the programs that they start.
type Env []string

// Lookup returns the value of a variable and whether it is set. On Windows the
// case of the name does not matter.
func (e Env) Lookup(name string) (string, bool) { return e.lookup(runtime.GOOS, name) }

func (e Env) lookup(goos, name string) (string, bool) {
	for _, kv := range e {
		k, v, ok := strings.Cut(kv, "=")
		if ok && (k == name || goos == "windows" && strings.EqualFold(k, name)) {
			return v, true
		}
	}
	return "", false
}

// Get returns the value of a variable, or "".
func (e Env) Get(name string) string {
	v, _ := e.Lookup(name)
	return v
}

// Home returns the user's home directory and the name of the variable that holds it.
// The directory is "" when the variable is not set.
func (e Env) Home() (dir, variable string) {
	variable = home.Variable(runtime.GOOS)
	return e.Get(variable), variable
}
