//go:build !linux

package rig

import "os/exec"

// endWithParent does nothing here: the cleanup of each test ends its processes.
func endWithParent(*exec.Cmd) {}
