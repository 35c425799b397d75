package socket

import "golang.org/x/sys/windows"

const (
	// ErrRefused is the error of a connection to a closed port.
	ErrRefused = windows.WSAECONNREFUSED
	// ErrNoSuchAddress is the error of listening on an address that this machine does not have.
	ErrNoSuchAddress = windows.WSAEADDRNOTAVAIL

	reset  = windows.WSAECONNRESET
	broken = windows.WSAECONNABORTED
)
