//go:build unix

package freeport

import (
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Inherit passes the listeners to the process that cmd will start. The process calls
// Adopt to use them. Call release after cmd.Start, even if it failed: it closes the
// listeners in this process, so that the ports become free when the child ends.
//
// Clients can connect before the child accepts connections. They wait until it does.
func Inherit(cmd *exec.Cmd, listeners map[string]net.Listener) (release func(), err error) {
	var files []*os.File
	release = func() {
		for _, f := range files {
			f.Close()
		}
		for _, l := range listeners {
			l.Close()
		}
	}
	first := 3 + len(cmd.ExtraFiles)
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(listeners)) {
		l, ok := listeners[name].(*net.TCPListener)
		if !ok {
			release()
			return nil, fmt.Errorf("pass listener %s to the child process: %T is not a TCP listener", name, listeners[name])
		}
		f, err := l.File()
		if err != nil {
			release()
			return nil, fmt.Errorf("pass listener %s to the child process: %w", name, err)
		}
		entries = append(entries, fmt.Sprintf("%s=%d", name, first+len(files)))
		files = append(files, f)
	}
	cmd.ExtraFiles = append(cmd.ExtraFiles, files...)
	cmd.Env = append(cmd.Environ(), Env+"="+strings.Join(entries, ","))
	return release, nil
}
