package sidecar

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// provideTimeout is how long a load waits for "dapr run", which gives the local service 30 seconds to start.
const provideTimeout = 35 * time.Second

// askForLocalServices lets "dapr run" start what the files need of the local service. Call it after reading them,
// so that "dapr run" reads the same version or a later one.
func (s *Sidecar) askForLocalServices(ctx context.Context) {
	address := s.lookupEnv.get(localservice.ProviderEnv)
	if address == "" {
		return
	}
	asking, cancel := context.WithTimeout(ctx, provideTimeout)
	defer cancel()
	if err := localservice.AskToStart(asking, address); err != nil && ctx.Err() == nil {
		s.warnOnce("the broker, the embedded Redis and the trace collector are not available until the next reload: " + err.Error())
	}
}

// warnLateMTLS warns of the one local service that "dapr run" cannot add to a running sidecar, whose ports are open already.
func (s *Sidecar) warnLateMTLS(c *resource.Configuration) {
	wanted := c.Spec.MTLS.Enabled && c.Has("spec.mtls.enabled")
	if wanted && !s.o.EnableMTLS && s.lookupEnv.get(localservice.ProviderEnv) != "" {
		s.warnOnce("Configuration: spec.mtls.enabled has no effect until you stop the app and run it again")
	}
}

// lacksBroker reports whether a component needs the local broker, whose address is not known. A reload that changes this
// opens the component again.
func (s *Sidecar) lacksBroker(c *resource.Component) bool {
	if !slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return p.EnvRef == localbroker.URLVariable }) {
		return false
	}
	_, known := s.lookupWithBroker(localbroker.URLVariable)
	return !known
}

// lookupWithBroker reads the environment for resources. If that does not name a broker, the one of the local service
// takes its place, which may have started after the sidecar.
func (s *Sidecar) lookupWithBroker(name string) (string, bool) {
	ofBroker := name == localbroker.URLVariable || name == localbroker.KeyVariable
	if !ofBroker || s.o.LocalService == "" || s.lookupEnv.get(localbroker.URLVariable) != "" {
		return s.lookupEnv(name)
	}
	switch service, err := localservice.Read(s.o.LocalService); {
	case err != nil || service.Broker == "":
		return s.lookupEnv(name)
	case name == localbroker.URLVariable:
		return "nats://" + service.Broker, true
	default:
		return service.BrokerKey, true
	}
}
