//go:build !linux && !windows

package freeport

// Owner always returns false, because finding the process would need another program.
func Owner(int) (name string, pid int, ok bool) { return "", 0, false }

// PortsOf returns nothing, for the same reason.
func PortsOf([]int) []int { return nil }
