// Package freeport opens TCP listeners and passes them to child processes, so that no
// other process can take the port in between.
package freeport

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// Listen listens on host and port. An IPv6 address may be in brackets. An empty host means all addresses,
// and port 0 any free port. If the port is in use, the error names the process that uses it, if
// known, and flag, the command-line flag to choose another port. The flag may be
// empty.
func Listen(host string, port int, flag string) (net.Listener, error) {
	if port < 0 || port > 65535 {
		return nil, fmt.Errorf("port %d is out of range: use 0 to 65535%s", port, with(flag))
	}
	l, err := listenAlone(runtime.GOOS, net.Listen, "tcp", net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(port)))
	switch {
	case err == nil:
		return l, nil
	case isInUse(err), errors.Is(err, ErrInUse):
		return nil, fmt.Errorf("port %d is in use%s: stop it or choose another port%s (%w)", port, heldBy(port), with(flag), ErrInUse)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("no permission to listen on port %d: choose a port above 1023%s", port, with(flag))
	}
	return nil, fmt.Errorf("listen on port %d: %w", port, err)
}

// ErrInUse is wrapped by the error of Listen if the port is in use.
var ErrInUse = errors.New("address already in use")

// IsLoopback reports whether only this machine can reach the host, which is a name or an address.
func IsLoopback(host string) bool {
	return host == "localhost" || net.ParseIP(strings.Trim(host, "[]")).IsLoopback()
}

// Answers reports whether a program accepts connections at a host:port of this machine.
func Answers(address string) bool {
	timeout := time.Second // for a busy machine: without a program, the response comes at once
	if runtime.GOOS == "windows" {
		timeout = 100 * time.Millisecond // Windows tries again for seconds
	}
	conn, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

// Port returns the port of a TCP listener, and 0 for other listeners.
func Port(l net.Listener) int {
	if addr, ok := l.Addr().(*net.TCPAddr); ok {
		return addr.Port
	}
	return 0
}

func with(flag string) string {
	if flag == "" {
		return ""
	}
	return " with " + flag
}

func heldBy(port int) string {
	name, pid, ok := Owner(port)
	if !ok {
		return ""
	}
	return fmt.Sprintf(" by %s (pid %d)", name, pid)
}
