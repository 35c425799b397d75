package runner

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// ports are the ports of the sidecar. The CLI binds them and passes them to the sidecar, so
// that no other program can take them in between.
type ports struct {
	http, grpc, internal, metrics, profile int
	listeners                              map[string]net.Listener
}

// chooseAppPorts chooses different free ports for the apps that want one. The ports are free again
// when it returns, because the apps bind them.
func chooseAppPorts(apps []RunOptions) error {
	for i := range apps {
		if !apps[i].FreeAppPort {
			continue
		}
		l, err := listenForApp()
		if err != nil {
			return err
		}
		defer l.Close() // after all ports are chosen
		apps[i].AppPort = freeport.Port(l)
	}
	return nil
}

// listenForApp listens on a free port. Until the app binds it, and during each restart, Linux could assign it to
// another program as an ephemeral port. By default, Linux's ephemeral ports are below firstAppPort, so higher ones
// are tried first. Other systems cycle through all ports.
func listenForApp() (net.Listener, error) {
	const firstAppPort, attempts = 61000, 20
	for i := 0; i < attempts && runtime.GOOS == "linux"; i++ {
		if l, err := freeport.Listen("127.0.0.1", firstAppPort+rand.IntN(1<<16-firstAppPort), ""); err == nil {
			return l, nil
		}
	}
	return freeport.Listen("127.0.0.1", 0, "")
}

// reservePorts binds the ports of the sidecars of all apps. It begins with the ports that the
// user chose, because the system could pick one of them as a free port.
func reservePorts(apps []RunOptions) ([]ports, error) {
	all := make([]ports, len(apps))
	var appPorts []int // still free, and not to be used
	for i := range apps {
		all[i].listeners = make(map[string]net.Listener)
		appPorts = append(appPorts, apps[i].AppPort)
	}
	for _, chosen := range []bool{true, false} {
		for i := range apps {
			if err := all[i].reserve(&apps[i], chosen, appPorts); err != nil {
				if len(apps) > 1 {
					err = fmt.Errorf("app %s: %w", apps[i].AppID, err)
				}
				return nil, errors.Join(err, closePorts(all))
			}
		}
	}
	return all, nil
}

func closePorts(all []ports) error {
	var errs []error
	for _, p := range all {
		errs = append(errs, p.close())
	}
	return errors.Join(errs...)
}

// reserve binds either the ports that the user chose, or free ones for the others.
func (p *ports) reserve(o *RunOptions, chosen bool, avoid []int) error {
	// Of several addresses, only the first is bound here. The sidecar binds the others.
	api := o.listenHosts()[0]
	peers := o.peerHost()
	if err := o.checkSockets(); err != nil {
		return err
	}
	for _, w := range []struct {
		name, flag, host string
		port             int
		got              *int
		skip             bool
	}{
		{"http", "dapr-http-port", api, o.HTTPPort, &p.http, o.UnixDomainSocket != ""},
		{"grpc", "dapr-grpc-port", api, o.GRPCPort, &p.grpc, o.UnixDomainSocket != ""},
		{"internal", "dapr-internal-grpc-port", peers, o.InternalGRPCPort, &p.internal, o.join != nil},
		{"metrics", "metrics-port", peers, o.MetricsPort, &p.metrics, o.join != nil},
		{"profile", "profile-port", "127.0.0.1", o.ProfilePort, &p.profile, !o.Sidecar.IsOn(sidecaroption.EnableProfiling)},
	} {
		if w.skip || (w.port > 0) != chosen {
			continue
		}
		l, err := listen(w.host, max(w.port, 0), o.option(w.flag), avoid)
		if err != nil {
			return err
		}
		p.listeners[w.name] = l
		*w.got = freeport.Port(l)
	}
	return nil
}

// checkSockets returns an error if another sidecar uses the sockets of the app. Its responses would be mistaken
// for those of the new sidecar.
func (o *RunOptions) checkSockets() error {
	for _, path := range sidecarapi.Sockets(o.UnixDomainSocket, o.AppID) {
		if stale, err := socket.StaleUnix(path); err == nil && !stale {
			return fmt.Errorf("the app %s already runs with the socket %s: stop it, or choose another directory with %s", o.AppID, path, o.option("unix-domain-socket"))
		}
	}
	return nil
}

// loopback returns the addresses on which only programs of this machine can connect. ::1 is
// included if the machine has IPv6, because some clients use it for "localhost".
func loopback() string {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		return "127.0.0.1"
	}
	_ = l.Close()
	return "127.0.0.1,::1"
}

// listenHosts returns ListenAddresses as a list without brackets. Before Complete, it may have only an empty host.
func (o *RunOptions) listenHosts() []string {
	hosts := spelling.List(o.ListenAddresses)
	if len(hosts) == 0 {
		return []string{""}
	}
	for i, host := range hosts {
		hosts[i] = strings.Trim(host, "[]")
	}
	return hosts
}

// peerHost returns the one address for other sidecars and for metrics: the first of
// ListenAddresses that other machines can reach, else 127.0.0.1.
func (o *RunOptions) peerHost() string {
	for _, host := range o.listenHosts() {
		if !freeport.IsLoopback(host) {
			return host
		}
	}
	return "127.0.0.1"
}

// listen binds one port. For port 0 it chooses a free one that is not in avoid.
func listen(host string, port int, option string, avoid []int) (net.Listener, error) {
	for {
		l, err := freeport.Listen(host, port, option)
		if err != nil || port != 0 || !slices.Contains(avoid, freeport.Port(l)) {
			return l, err
		}
		defer l.Close() // after the next port is bound, which therefore differs
	}
}

// give passes the ports to cmd. Call release when cmd has started.
func (p ports) give(cmd *exec.Cmd) (release func(), err error) {
	return freeport.Inherit(cmd, p.listeners)
}

func (p ports) close() error {
	var errs []error
	for _, l := range p.listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}
