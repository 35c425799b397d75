package resource

import (
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// This file inserts environment variables into a Configuration, for the sidecar and for the commands that must
// read the file as it does.

// reference matches ${NAME} and $NAME.
var reference = regexp.MustCompile(`\$(\{[A-Za-z_]\w*\}|[A-Za-z_]\w*)`)

// InsertEnv replaces the references to environment variables in a file. One that is not set stays as it is
// written: an empty value would silently turn a restriction off, and the text may be no reference at all.
func InsertEnv(data []byte, lookupEnv func(string) (string, bool)) []byte {
	return reference.ReplaceAllFunc(data, func(found []byte) []byte {
		if value, set := lookupEnv(strings.Trim(string(found), "${}")); set {
			return []byte(value)
		}
		return found
	})
}

// EnvIn returns the os.LookupEnv of a process that is started with these lists of NAME=VALUE. The last entry counts.
func EnvIn(lists ...[]string) func(name string) (string, bool) {
	env := slices.Concat(lists...)
	return func(name string) (string, bool) { return environ.Lookup(env, name) }
}
