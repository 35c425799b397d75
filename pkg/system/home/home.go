// Package home knows the environment variable with the path of the home directory.
package home

// Variable returns the name of the variable on the system goos, which has a value of
// runtime.GOOS. On Windows it is not HOME, because some shells there set HOME to
// another directory.
func Variable(goos string) string {
	if goos == "windows" {
		return "USERPROFILE"
	}
	return "HOME"
}
