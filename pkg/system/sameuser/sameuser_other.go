//go:build !linux

package sameuser

import "net"

func allowed(net.Conn) bool { return true }

func kernelRelease() string { return "" }

func checkVisible(net.Listener) error { return nil }
