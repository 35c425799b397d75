// Package environ reads an environment in the form of os.Environ, as a program that is started with it does.
package environ

import (
	"runtime"
	"slices"
	"strings"
)

// Lookup returns the value of a variable, and whether it is set. The last entry wins. On Windows, the case of the name
// does not matter.
func Lookup(env []string, name string) (value string, isSet bool) {
	return lookup(runtime.GOOS, env, name)
}

func lookup(goos string, env []string, name string) (value string, isSet bool) {
	for _, entry := range slices.Backward(env) {
		key, value, hasValue := strings.Cut(entry, "=")
		hasName := key == name || goos == "windows" && strings.EqualFold(key, name)
		if hasName && hasValue {
			return value, true
		}
	}
	return "", false
}

// Get is like Lookup, but does not tell an empty variable from one that is not set.
func Get(env []string, name string) string {
	value, _ := Lookup(env, name)
	return value
}

// HomeVariable returns the name of the variable with the path of the home directory on the system goos, which has a
// value of runtime.GOOS. On Windows it is not HOME, because some shells there set HOME to another directory.
func HomeVariable(goos string) string {
	if goos == "windows" {
		return "USERPROFILE"
	}
	return "HOME"
}
