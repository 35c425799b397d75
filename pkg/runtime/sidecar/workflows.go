package sidecar

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow"
)

func (s *Sidecar) newWorkflows(states *state.Block) *workflow.Block {
	return workflow.New(workflow.Options{
		AppID: s.o.AppID, Namespace: s.o.Namespace, Store: states, Actors: s.actors, Scheduler: s.scheduler, Gate: &s.pause.gate,
		WhyNoPlacement: s.o.whyNoPlacement(), WhyNoScheduler: s.o.whyNoScheduler(), MaxBodySize: s.o.messageLimit(),
		Tracer: s.tracer, Log: s.base, Metrics: s.metrics,
	})
}

// leaveWorkflows gives the running activities half of the grace period, and hands the instances to other sidecars.
// An activity may run for hours, and runs again if it is cut off.
func (s *Sidecar) leaveWorkflows(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.o.GracefulShutdown)
	defer cancel()
	s.workflows.Leave(ctx, s.o.GracefulShutdown/2)
}
