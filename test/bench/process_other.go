//go:build !linux

package main

import (
	"os/exec"
	"syscall"
)

func diesWithParent() *syscall.SysProcAttr { return nil }

func withoutRoot(string, string, ...*exec.Cmd) error { return nil }
