//go:build !windows

package idleconn

import (
	"errors"
	"syscall"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// Supported is false on Windows, which has no cheap way to check a connection.
const Supported = true

func nothingToRead(fd uintptr, p []byte) bool {
	_, err := socket.Read(fd, p)
	return errors.Is(err, syscall.EAGAIN)
}
