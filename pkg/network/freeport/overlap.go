package freeport

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// allowsOverlap reports whether a system lets one program listen on 127.0.0.1:8080 and another on *:8080.
// The specific address then gets the connections.
func allowsOverlap(goos string) bool { return goos != "linux" }

// listenAlone calls listen, and fails with ErrInUse if the address overlaps with that of another listener.
func listenAlone(goos string, listen func(network, address string) (net.Listener, error), network, address string) (net.Listener, error) {
	l, err := listen(network, address)
	if err != nil || !allowsOverlap(goos) || network != "tcp" || strings.HasSuffix(address, ":0") {
		return l, err
	}
	// The listener has shown that the address belongs to this machine, so the probe does not leave it.
	bound := l.Addr().(*net.TCPAddr)
	if err := l.Close(); err != nil {
		return nil, err
	}
	probes := []string{bound.String()}
	if port := strconv.Itoa(bound.Port); bound.IP.IsUnspecified() {
		probes = []string{"127.0.0.1:" + port, "[::1]:" + port}
	}
	if slices.ContainsFunc(probes, Answers) {
		return nil, fmt.Errorf("listen on %s: %w", address, ErrInUse)
	}
	return listen(network, address)
}
