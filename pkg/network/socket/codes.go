//go:build !windows

package socket

import "syscall"

const (
	// ErrRefused is the error of a connection to a closed port.
	ErrRefused = syscall.ECONNREFUSED
	// ErrNoSuchAddress is the error of listening on an address that this machine does not have.
	ErrNoSuchAddress = syscall.EADDRNOTAVAIL

	reset  = syscall.ECONNRESET
	broken = syscall.EPIPE
)
