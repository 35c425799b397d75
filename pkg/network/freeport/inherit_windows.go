package freeport

import (
	"net"
	"os/exec"
)

// Inherit closes the listeners, because Windows cannot pass them to a child process. The
// child must listen on the same ports itself, and fails if another program was faster. The
// function release does nothing.
func Inherit(_ *exec.Cmd, listeners map[string]net.Listener) (release func(), err error) {
	for _, l := range listeners {
		l.Close()
	}
	return func() {}, nil
}
