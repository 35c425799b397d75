package sidecar

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

func (s *Sidecar) newActors(states *state.Block, rules *resiliency.Rules) *actor.Block {
	o := actor.Options{
		AppID: s.o.AppID, Namespace: s.o.Namespace, App: s.app, Gate: &s.drain.gate, SkipConfig: slices.Contains(s.o.DisableInitEndpoints, "config"),
		AskOnlyWithStore: len(s.o.PlacementAddresses) == 0, // the user has not asked for the local placement
		WaitApp:          s.waitAppForActors, SetReady: func(reason string) { s.ready.Set(health.TargetActors, reason) }, CheckAccess: s.invoke.CheckAccess,
		DialPlacement: s.placementDialer(), WhyNoPlacement: s.o.whyNoPlacement(), Round: s.o.DisseminateTimeout,
		Peers:     peer.ClientOptions{Credentials: s.identity.peers(), MaxBodySize: s.o.messageLimit(), DisableDirect: s.o.DisableDirect, Dial: s.o.dialer()},
		Scheduler: s.scheduler, Work: s.work, WhyNoScheduler: s.o.whyNoScheduler(), Store: states, Clock: s.test.Clock(), Hooks: testhooks.Of(s.test), Kept: s.kept,
		MaxBodySize: s.o.messageLimit(), Grace: s.o.GracefulShutdown, Rules: rules, Tracer: s.tracer, Log: s.base, Metrics: s.metrics, Symptoms: s.symptoms,
	}
	if s.o.Mode == ModeStandalone {
		// Scripts that name a placement expect the metadata to show a connection. Every pod gets an address.
		o.Registry, o.ConnectAtOnce = s.registry(), len(s.o.PlacementAddresses) > 0
	}
	switch {
	case o.DialPlacement == nil:
	case s.secret != "" || len(s.o.PlacementAddresses) == 0: // the other sidecars are on this machine
		o.Address = s.internalAddress()
	default:
		o.Address = net.JoinHostPort(s.actorHostAddress(), strconv.Itoa(portOf(s.listeners.internal)))
	}
	if s.o.Mode == ModeStandalone { // a pod keeps its address
		o.Replica = s.replicaName(o.Address)
	}
	return actor.New(o)
}

// replicaName identifies the app by where it meets its sidecar, which cannot change while the app runs. address is the
// sidecar's own.
func (s *Sidecar) replicaName(address string) string {
	machine, _ := os.Hostname()
	ip, _, _ := net.SplitHostPort(address) // containers can share a host name
	switch appHost := strings.Trim(s.o.AppChannelAddress, "[]"); {
	case s.o.AppPort == 0: // the app hosts its actors on a stream
		return fmt.Sprintln(machine, ip, portOf(s.listeners.grpc...), s.o.UnixDomainSocket)
	case appHost == "" || freeport.IsLoopback(appHost):
		return fmt.Sprintln(machine, ip, s.o.AppPort, s.lookupEnv.get("DAPR_APP_OWNER_PID"))
	case s.o.InternalPort != 0 && freeport.IsLoopback(ip):
		return fmt.Sprintln(machine, appHost, s.o.AppPort)
	case s.o.InternalPort != 0: // the sidecar is meant to keep its address, and each machine may have an app of this name
		return fmt.Sprintln(ip, appHost, s.o.AppPort)
	default: // the sidecar may get a new container, and each Docker host may have an app of this name
		return fmt.Sprintln(s.lookupEnv.get(hostIPVariable), appHost, s.o.AppPort)
	}
}

// leaveActors drains the app's actors within the grace period, and hands them to other sidecars. If there are
// none, the running work has half of that time, because it may call the actors.
func (s *Sidecar) leaveActors(ctx context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var timing sync.WaitGroup
	defer timing.Wait()
	defer cancel()
	timing.Go(func() {
		s.awaitActorGrace(ctx)
		cancel()
	})
	if s.actors.ServesAlone(ctx) {
		s.drain.close()
		s.drain.stop(ctx, s.o.GracefulShutdown/2)
	}
	s.actors.Leave(ctx)
}

// awaitActorGrace returns when the grace period has passed, or when ctx ends. In a pod, the default period begins when
// no turn runs: turns have their own timeout, and the pod's grace period limits them.
func (s *Sidecar) awaitActorGrace(ctx context.Context) {
	waitsForTurns := s.o.inPod() && s.o.graceIsDefault
	for end := time.Now().Add(s.o.GracefulShutdown); time.Now().Before(end) && backoff.Sleep(ctx, portPoll); {
		if waitsForTurns && s.actors.RunsTurns() {
			end = time.Now().Add(s.o.GracefulShutdown)
		}
	}
}
