package process

import (
	"slices"
	"strings"
)

// A consoleEvent is a request to end on Windows, with the number that Windows has for it.
type consoleEvent uint32

const (
	ctrlC     consoleEvent = 0
	ctrlBreak consoleEvent = 1
)

// eventFor returns the event that asks an app on Windows to end, from the file names of its processes. The JVM
// responds to Ctrl-Break with a thread dump, and runs its shutdown hooks only after Ctrl-C.
func eventFor(programs []string) consoleEvent {
	if slices.ContainsFunc(programs, func(name string) bool { return strings.EqualFold(name, "java.exe") }) {
		return ctrlC
	}
	return ctrlBreak
}
