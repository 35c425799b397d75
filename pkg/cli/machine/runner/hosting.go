package runner

import (
	"context"
	"net"
	"runtime"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// offerHosting decides where the sidecar finds placement and the scheduler. By default the local service has both.
func (r *run) offerHosting(ctx context.Context) (err error) {
	for _, s := range []struct {
		name              string
		address           *string
		port, windowsPort int
	}{{"placement service", &r.PlacementHostAddress, 50005, 6050}, {"scheduler", &r.SchedulerHostAddress, 50006, 6060}} {
		address := withPort(*s.address, localPort(runtime.GOOS, s.port, s.windowsPort))
		if isContainerAddress(address, s.port, s.windowsPort) && !freeport.Answers(address) {
			r.say(r.Report.Info, "%sNo %s runs on %s: using the built-in one", r.label, s.name, address)
			*s.address = ""
		}
	}
	// The app may call actors and jobs while it is being stopped.
	r.hostingEnv, r.stopHosting, err = r.services.OfferHosting(context.WithoutCancel(ctx))
	return err
}

// followReloads lets the sidecar use the local service for components that are added later.
func (r *run) followReloads(ctx context.Context) error {
	return r.services.FollowReloads(ctx, func() []*resource.Component {
		components, _ := r.readComponents() // the sidecar reports the error
		return components
	})
}

// isContainerAddress reports whether an address is where the containers of Dapr's own "dapr init" listen.
func isContainerAddress(address string, port, windowsPort int) bool {
	host, given, err := net.SplitHostPort(address)
	return err == nil && freeport.IsLoopback(host) && (given == strconv.Itoa(port) || given == strconv.Itoa(windowsPort))
}
