// Package nameresolution finds the addresses of the sidecars of an app. The
// Configuration selects a driver: the registry of this machine, multicast or DNS.
package nameresolution

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	contrib "github.com/dapr/components-contrib/nameresolution"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// Resolver is the driver interface of the component library. ResolveID returns
// "host:port". It may block and is called from many goroutines.
type Resolver = contrib.Resolver

// ErrOutOfService is wrapped by the error of a Resolver if an operator has taken the app out of service. After any other
// error, calls go to the app's sidecars that are still connected.
var ErrOutOfService = errors.New("the app is out of service")

// Sidecar is where to call a sidecar.
type Sidecar struct {
	// Address is "host:port".
	Address string
	// Secret is what the sidecar requires from callers (see peer.Target). It is empty if
	// the sidecar accepts all.
	Secret string
}

// Resolve returns a sidecar that r finds for the request.
func Resolve(ctx context.Context, r Resolver, req contrib.ResolveRequest) (Sidecar, error) {
	if r, ok := r.(*local); ok {
		return r.Resolve(ctx, req)
	}
	address, err := r.ResolveID(ctx, req)
	if address == "" && err == nil {
		// The mDNS driver of the component library may lose its first response. It has
		// then stored the address, and returns it to the next call.
		address, err = r.ResolveID(ctx, req)
	}
	return Sidecar{Address: address}, err
}

// Invalidator is an optional interface of resolvers that cache addresses.
// Invalidate is called when the sidecar at the address could not be reached, or its
// app does not listen. The next Resolve returns another sidecar if there is one.
type Invalidator interface {
	Invalidate(appID, namespace, address string)
}

// Drivers are the compiled-in drivers. Their types are "nameresolution.<name>".
var Drivers component.Registry[Resolver]

// Options selects and configures a resolver.
type Options struct {
	// Driver is the name of the driver in the Configuration, such as "mdns".
	Driver string
	// Version is v1 when empty.
	Version string
	// Configuration is the value of spec.nameResolution.configuration, decoded from
	// YAML.
	Configuration any
	// Instance is this sidecar. Some drivers announce it to others.
	Instance contrib.Instance
	// Folder is the directory of the registry that the driver "local" reads (see package
	// instances).
	Folder string
	// Private is true if only sidecars of the same user may call this one. Then the
	// driver "local" does not announce it by multicast, and searches the network only if its settings say so.
	Private bool
}

// Open creates and initialises a resolver. The caller must close it.
func Open(ctx context.Context, o Options, l *slog.Logger) (Resolver, error) {
	spec := component.Spec{Name: o.Driver, Type: "nameresolution." + o.Driver, Version: o.Version, DryRun: dryrun.Active(ctx)}
	r, err := Drivers.New(spec, l)
	if err != nil {
		return nil, fmt.Errorf("name resolution: %w", err)
	}
	md := contrib.Metadata{Instance: o.Instance, Configuration: o.Configuration}
	md.Name = o.Driver
	md.Properties = md.GetPropertiesMap()
	md.Properties[dirProperty] = o.Folder
	if o.Private {
		md.Properties[privateProperty] = "true"
	}
	if err := r.Init(ctx, md); err != nil {
		return nil, fmt.Errorf("name resolution %s: %w", o.Driver, err)
	}
	if strings.EqualFold(spec.Type, multicast.Type) { // the driver only announces; mdnsquery.go says why
		withoutRegistry := newLocal(l)
		withoutRegistry.announcer = r
		return withoutRegistry, nil
	}
	return r, nil
}
