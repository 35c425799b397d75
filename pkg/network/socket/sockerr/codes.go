//go:build !windows

package sockerr

import "syscall"

const (
	// Refused is the error of a connection to a closed port.
	Refused = syscall.ECONNREFUSED
	// NoSuchAddress is the error of listening on an address that this machine does not have.
	NoSuchAddress = syscall.EADDRNOTAVAIL

	reset  = syscall.ECONNRESET
	broken = syscall.EPIPE
)
