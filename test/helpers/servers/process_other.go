//go:build !linux

package servers

import (
	"os/exec"
	"testing"
)

func setUser(testing.TB, *exec.Cmd, string) {}
