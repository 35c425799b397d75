//go:build !linux

package freeport

import "net"

// reservation reserves nothing. Systems differ in how they treat a socket that has a port but
// does not listen.
type reservation struct{}

func reserve(net.Listener) reservation { return reservation{} }

func (reservation) share()   {}
func (reservation) release() {}
