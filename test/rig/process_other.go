//go:build !linux

package rig

import "os/exec"

// EndWithParent does nothing here: the cleanup of each test ends its processes.
func EndWithParent(*exec.Cmd) {}
