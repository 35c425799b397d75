//go:build !windows

package process

import (
	"context"
	"fmt"
	"syscall"
)

// RequestStop asks a process to end.
func RequestStop(pid int) error {
	if pid <= 0 { // the system would ask a whole group, or all processes of the user
		return fmt.Errorf("%d is not the id of a process", pid)
	}
	return syscall.Kill(pid, syscall.SIGTERM)
}

// StopRequests returns nil: requests to end arrive as signals.
func StopRequests(context.Context) (<-chan struct{}, error) { return nil, nil }
