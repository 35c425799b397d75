//go:build !linux

package app

func closedPortsHang() bool { return false }

func hasListener(int) bool { return true }
