//go:build !linux

package sameuser

import "net"

func userOf(net.Conn) (user int, connected bool) { return 0, true }

func kernelRelease() string { return "" }

func checkVisible(net.Listener) error { return nil }
