package sockerr

import "golang.org/x/sys/windows"

const (
	// Refused is the error of a connection to a closed port.
	Refused = windows.WSAECONNREFUSED
	// NoSuchAddress is the error of listening on an address that this machine does not have.
	NoSuchAddress = windows.WSAEADDRNOTAVAIL

	reset  = windows.WSAECONNRESET
	broken = windows.WSAECONNABORTED
)
