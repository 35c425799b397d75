package sidecar

import (
	"errors"
	"fmt"
	"net"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// listeners are bound before anything else starts, so that a port in use ends
// the process before it has opened a component.
type listeners struct {
	http, grpc                                 []net.Listener
	internal, public, remote, metrics, profile net.Listener // nil when not served
	// preStop is nil without the hook. It is never paused, so that the hook's request waits for a sidecar that starts.
	preStop net.Listener
}

// bind opens the listeners that the options ask for, or takes them from
// inherited. On an error it closes them all.
func bind(o *Options, inherited *freeport.Inherited) (l *listeners, err error) {
	l = &listeners{}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.close())
		}
	}()
	listen := o.listenWith(inherited)
	if o.UnixDomainSocket != "" {
		if err := l.bindSockets(o); err != nil {
			return l, err
		}
	} else {
		hosts := o.ListenAddresses
		if len(hosts) == 0 {
			hosts = []string{""}
		}
		for _, host := range hosts {
			h, err := listen("http", host, o.HTTPPort, "--dapr-http-port")
			if errors.Is(err, socket.ErrNoSuchAddress) && len(hosts) > 1 {
				continue // such as ::1 on a machine without IPv6
			}
			if err != nil {
				return l, err
			}
			l.http = append(l.http, h)
			if h, err = listen("grpc", host, o.GRPCPort, "--dapr-grpc-port"); err != nil {
				return l, err
			}
			l.grpc = append(l.grpc, h)
		}
	}
	if len(l.http) == 0 {
		return l, fmt.Errorf("--dapr-listen-addresses %q: this machine has none of these addresses", o.ListenAddresses)
	}
	if err := o.checkUsersAreKnown(l.http[0]); err != nil {
		return l, err
	}
	if l.internal, err = listen("internal", o.InternalAddress, o.InternalPort, "--dapr-internal-grpc-port"); err != nil {
		return l, err
	}
	if o.PublicPort != 0 {
		if l.public, err = listen("public", o.PublicAddress, o.PublicPort, "--dapr-public-port"); err != nil {
			return l, err
		}
	}
	if o.RemotePort != 0 {
		if l.remote, err = listen("remote", "", o.RemotePort, "--dapr-remote-http-port"); err != nil {
			return l, err
		}
	}
	if o.EnableMetrics {
		l.metrics, err = listen("metrics", o.MetricsAddress, o.MetricsPort, "--metrics-port")
		if errors.Is(err, freeport.ErrInUse) && !o.metricsPortGiven {
			// The user did not choose the port, so a second sidecar on this
			// machine takes a free one.
			l.metrics, err = listen("metrics", o.MetricsAddress, 0, "--metrics-port")
		}
		if err != nil {
			return l, err
		}
	}
	if o.PreStopSocket != "" {
		if l.preStop, err = o.listenPreStop(); err != nil {
			return l, fmt.Errorf("the socket in %s: %w", podapi.PreStopVariable, err)
		}
	}
	if o.EnableProfiling {
		if l.profile, err = listen("profile", "127.0.0.1", o.ProfilePort, "--profile-port"); err != nil {
			return l, err
		}
	}
	return l, nil
}

func (l *listeners) bindSockets(o *Options) error {
	for _, s := range []struct {
		face string
		to   *[]net.Listener
	}{{"http", &l.http}, {"grpc", &l.grpc}} {
		ln, err := socket.ListenUnix(socket.UnixPath(o.UnixDomainSocket, o.AppID, s.face))
		if err != nil {
			return err
		}
		*s.to = append(*s.to, ln)
	}
	return nil
}

// all returns the listeners that are open, in their places.
func (l *listeners) all() []*net.Listener {
	var all []*net.Listener
	for _, several := range [][]net.Listener{l.http, l.grpc} {
		for i := range several {
			all = append(all, &several[i])
		}
	}
	for _, h := range []*net.Listener{&l.internal, &l.public, &l.remote, &l.metrics, &l.profile} {
		if *h != nil {
			all = append(all, h)
		}
	}
	return all
}

// pause refuses all connections until resume. On an error it closes all listeners.
func (l *listeners) pause() error {
	for _, h := range l.all() {
		paused, err := freeport.Pause(*h)
		if err != nil {
			return errors.Join(err, l.close())
		}
		*h = paused
	}
	return nil
}

// resume listens again after pause.
func (l *listeners) resume() error {
	for _, h := range l.all() {
		paused, ok := (*h).(*freeport.Paused)
		if !ok {
			continue
		}
		again, err := paused.Resume()
		if err != nil {
			return fmt.Errorf("another program took a port while the sidecar waited for its certificate: %w", err)
		}
		*h = again
	}
	return nil
}

func (l *listeners) close() error {
	var errs []error
	all := l.all()
	if l.preStop != nil {
		all = append(all, &l.preStop)
	}
	for _, h := range all {
		if err := (*h).Close(); !errors.Is(err, net.ErrClosed) { // the server closes its own
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// portOf returns the port of the first listener. It is 0 without a listener and
// for a socket.
func portOf(hs ...net.Listener) int {
	if len(hs) == 0 || hs[0] == nil {
		return 0
	}
	return freeport.Port(hs[0])
}
