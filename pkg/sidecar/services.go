package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	// serviceTimeout is the time for a new connection.
	serviceTimeout = 5 * time.Second
	// localAddress stands for the local service in logs, errors and the metadata.
	localAddress = "local"
	// schedulerTarget is not ready during the first attempt to reach the scheduler, for at most schedulerWait.
	schedulerTarget, schedulerWait = "scheduler", 3 * time.Second
)

// dialService returns a connection to one replica of a service, such as security.Scheduler. origins are the
// addresses whose lookup has given address, if it has an IP address from DNS.
func (s *Sidecar) dialService(service, address string, origins ...string) (*grpc.ClientConn, error) {
	credentials := insecure.NewCredentials()
	if s.identity != nil && s.identity.mtls {
		credentials = s.identity.provider.ClientCredentials(security.Exactly(s.controlPlane(service)))
	}
	// Each attempt resolves the name. gRPC's own resolver would keep the address of a deleted pod for 30 s.
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(deadpeer.Credentials(credentials)),
		grpc.WithStaticStreamWindowSize(schedulerapi.StreamWindow), grpc.WithStaticConnWindowSize(schedulerapi.ConnWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: deadpeer.ClientPingAfter, Timeout: deadpeer.PingTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: 2 * time.Second},
			MinConnectTimeout: serviceTimeout,
		}),
	}
	dialer := deadpeer.FollowDNS(net.DefaultResolver, address, origins...)
	if dial := s.o.dialer(); dial != nil {
		dialer = grpc.WithContextDialer(dial)
	}
	return grpc.NewClient("passthrough:///"+address, append(options, dialer)...)
}

// dialLocal returns a connection to a part of the local service, such as localservice.Scheduler.
func (s *Sidecar) dialLocal(name string) (*grpc.ClientConn, error) {
	return localservice.Dial(s.o.LocalService, name, func(ctx context.Context) error {
		if s.o.LocalStarter == "" {
			return errors.New("the local service does not run")
		}
		return localservice.AskToStart(ctx, s.o.LocalStarter)
	})
}

// placementDialer returns a function that opens a connection to the next replica of placement. It returns nil
// if the sidecar has no placement; Options.whyNoPlacement then says why.
func (s *Sidecar) placementDialer() func(context.Context) (*grpc.ClientConn, error) {
	switch {
	case s.o.whyNoPlacement() != "":
		return nil
	case len(s.o.PlacementAddresses) == 0:
		return func(context.Context) (*grpc.ClientConn, error) { return s.dialLocal(localservice.Placement) }
	}
	var turn atomic.Uint32
	return func(ctx context.Context) (*grpc.ClientConn, error) {
		all, err := replicas(ctx, s.o.PlacementAddresses, net.DefaultResolver.LookupHost)
		if err != nil {
			return nil, err
		}
		return s.dialService(security.Placement, all[uint(turn.Add(1)-1)%uint(len(all))], s.o.PlacementAddresses...)
	}
}

// replicas replaces each name by its IP addresses: in Kubernetes, one name stands for all replicas. It fails only
// if none is left.
func replicas(ctx context.Context, addresses []string, lookup func(context.Context, string) ([]string, error)) (all []string, err error) {
	for _, address := range addresses {
		host, port, _ := net.SplitHostPort(address) // addressList has added the port
		if host == "" || host == "localhost" || net.ParseIP(host) != nil {
			all = append(all, address)
			continue
		}
		var ips []string
		ips, err = lookup(ctx, host)
		slices.Sort(ips)
		for _, ip := range ips {
			all = append(all, net.JoinHostPort(ip, port))
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("--%s: %w", placementFlag, err)
	}
	return all, nil
}

// newScheduler returns the client of the scheduler. It returns nil if the sidecar has none; Options.whyNoScheduler
// then says why. name tells this sidecar from the other replicas.
func (s *Sidecar) newScheduler(name string) *schedulerclient.Client {
	if s.o.whyNoScheduler() != "" {
		return nil
	}
	o := schedulerclient.Options{
		Namespace: cmp.Or(s.o.Namespace, "default"), AppID: s.o.AppID, Sidecar: name, Addresses: s.o.SchedulerAddresses, Streams: s.o.SchedulerStreams,
		Dial: func(address string) (*grpc.ClientConn, error) { return s.dialService(security.Scheduler, address) },
		Log:  telemetry.Scope(s.base, "dapr.runtime.scheduler"),
	}
	if len(o.Addresses) == 0 {
		o.Addresses = []string{localAddress}
		o.Dial = func(string) (*grpc.ClientConn, error) { return s.dialLocal(localservice.Scheduler) }
		o.Needed = func() bool { return localservice.HasJobs(s.o.LocalService, o.Namespace, o.AppID) }
		if s.test == nil { // a test run has a scheduler of its own, and empties its stores
			o.Scope = s.reminderScope
		}
	}
	return schedulerclient.New(o)
}

// newTracker returns what reports the app's work to the scheduler. It returns nil without a scheduler, and in a test
// run, which nothing scales.
func (s *Sidecar) newTracker(name string) *workload.Tracker {
	if s.scheduler == nil || s.test != nil {
		return nil
	}
	return workload.New(workload.Options{
		App: schedulerapi.App{Namespace: s.o.Namespace, AppID: s.o.AppID}, Sidecar: name, Scheduler: s.scheduler,
		WakeOnCall: s.o.WakeOnCall, Holder: s.sessions.IsHolder(), WakeTimeout: s.o.WakeTimeout, Log: telemetry.Scope(s.base, "dapr.runtime.scheduler"),
	})
}

// startScheduler starts the client of the scheduler, which runs until ctx ends.
func (s *Sidecar) startScheduler(ctx context.Context, start func(func() error)) {
	if s.scheduler == nil {
		s.log.Info("Scheduler disabled: " + s.o.whyNoScheduler())
		return
	}
	start(func() error {
		s.scheduler.Run(ctx)
		return nil
	})
	// Scripts that name a scheduler expect a ready sidecar to be connected. Pods do not wait, because they all
	// get an address, also those without jobs.
	if s.o.Mode != ModeStandalone || len(s.o.SchedulerAddresses) == 0 {
		return
	}
	s.ready.Set(schedulerTarget, "connecting")
	start(func() error {
		select {
		case <-s.scheduler.Tried():
		case <-time.After(schedulerWait):
		case <-ctx.Done():
		}
		s.ready.Set(schedulerTarget, "")
		return nil
	})
}
