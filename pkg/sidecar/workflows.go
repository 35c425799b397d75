package sidecar

import (
	"context"
	"io"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// newWorkflows returns the block for workflows, and before it those that it asks whom to trust.
func (s *Sidecar) newWorkflows(states *state.Block, events *pubsub.Block, files *binarystore.Block) (*access.Policies, *signing.Signer, *workflow.Block) {
	log := telemetry.Scope(s.base, "dapr.runtime.wfengine")
	var own signing.Identity
	if s.identity != nil && s.identity.mtls {
		own = s.identity.provider
	}
	policies := access.New(access.Options{AppID: s.o.AppID, MTLS: own != nil, Log: log, Metrics: s.metrics})
	signer := signing.New(signing.Options{AppID: s.o.AppID, Namespace: s.o.Namespace, Identity: own, Log: log, Metrics: s.metrics})
	return policies, signer, workflow.New(workflow.Options{
		AppID: s.o.AppID, Namespace: s.o.Namespace, Store: states, Actors: s.actors, Scheduler: s.scheduler, Work: s.work, Gate: &s.drain.gate,
		WhyNoPlacement: s.o.whyNoPlacement(), WhyNoScheduler: s.o.whyNoScheduler(), MaxBodySize: s.o.messageLimit(), Broker: lifecycleBroker{events},
		Access: policies, Signer: signer, MCP: s.mcp, Clock: s.test.Clock(), Hooks: testhooks.Of(s.test), Tracer: s.tracer, Log: s.base, Metrics: s.metrics,
		Symptoms: s.symptoms, PingInterval: s.o.workerPings, Files: payloadFiles{files}, Load: s.admission, App: s.watchedApp(),
	})
}

// lifecycleBroker publishes the lifecycle events of workflows.
type lifecycleBroker struct{ events *pubsub.Block }

// Publish implements the Broker of workflow.Options.
func (b lifecycleBroker) Publish(ctx context.Context, name, topic, partitionKey string, cloudEvent []byte) error {
	return b.events.Publish(ctx, name, topic, lifecycleEvent(partitionKey, cloudEvent))
}

// PublishEventually implements the Broker of workflow.Options.
func (b lifecycleBroker) PublishEventually(ctx context.Context, name, topic, key, partitionKey string, cloudEvent []byte) error {
	return b.events.PublishEventually(ctx, name, topic, key, lifecycleEvent(partitionKey, cloudEvent))
}

// WorkflowEventsSince tells the workflows since when their subscriptions have been receiving.
func (b lifecycleBroker) WorkflowEventsSince() (since time.Time, ok bool) {
	return b.events.WorkflowEventsSince()
}

func lifecycleEvent(partitionKey string, cloudEvent []byte) envelope.Event {
	return envelope.Event{Data: cloudEvent, ContentType: "application/cloudevents+json", Metadata: map[string]string{"partitionKey": partitionKey}}
}

// leaveWorkflows gives the running activities half of the grace period, and hands the instances to other sidecars.
// An activity may run for hours, and runs again if it is cut off.
func (s *Sidecar) leaveWorkflows(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.o.GracefulShutdown)
	defer cancel()
	s.workflows.Leave(ctx, s.o.GracefulShutdown/2)
}

// payloadFiles lets workflows read the inputs that an SDK keeps in a binary store.
type payloadFiles struct{ stores *binarystore.Block }

// Open implements workflowkey.Files.
func (f payloadFiles) Open(ctx context.Context, store, name string) (io.ReadCloser, error) {
	return f.stores.Get(ctx, store, name)
}
