package freeport

import (
	"net"
	"runtime"
)

// Paused is a listener that refuses connections.
type Paused struct {
	net.Listener // closed
	reservation
}

// Pause closes a listener until Resume. On Linux, its TCP port stays reserved, so that no other
// program gets it in the meantime.
func Pause(l net.Listener) (*Paused, error) {
	r := reserve(l)
	if err := l.Close(); err != nil {
		r.release()
		return nil, err
	}
	return &Paused{l, r}, nil
}

// Resume returns a new listener with the same address.
func (p *Paused) Resume() (net.Listener, error) {
	defer p.release()
	p.share()
	return listenAlone(runtime.GOOS, net.Listen, p.Addr().Network(), p.Addr().String())
}

// Close frees the port.
func (p *Paused) Close() error {
	p.release()
	return nil
}
