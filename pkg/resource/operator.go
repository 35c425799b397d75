package resource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Operator reads the resources of a sidecar from the operator of a cluster. The
// operator identifies the sidecar by its certificate and sends only resources of
// its namespace.
type Operator struct {
	Client operatorv1.OperatorClient
	// Namespace is the namespace of the sidecar.
	Namespace string
	// Configuration is the name of the sidecar's Configuration. If it is empty, the
	// defaults apply.
	Configuration string
	Filter        Filter

	mu sync.Mutex
	// changes are the resources of events, by kind and name, until a list has them too.
	changes map[string]map[string]change
}

// change is the resource of an event.
type change struct {
	data    []byte
	version string
	deleted bool
}

// Load returns an error if the Configuration has a mistake or the operator cannot be
// asked.
func (o *Operator) Load(ctx context.Context) (Loaded, error) {
	config, configErr := o.configuration(ctx)
	errs := []error{configErr}
	loaded := Loaded{Configuration: config}
	add := func(kind string, documents [][]byte, err error) {
		if capability.ResourceKinds.Missing(err) && kind != KindComponent {
			return
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("ask the operator for resources of kind %s: %w", kind, err))
			return
		}
		for _, data := range o.update(kind, documents) {
			for _, doc := range parse("operator", data, kind) {
				if server, ok := doc.resource.(*MCPServer); ok {
					doc.add(server.mistakesInCluster())
				}
				if s, ok := doc.resource.(*Subscription); ok {
					s.removeGuard()
				}
				switch {
				case doc.resource != nil && !o.Filter.accepts(doc.resource.Head()):
				case doc.usable():
					loaded.Resources = append(loaded.Resources, doc.resource)
				default:
					loaded.refuse(doc, nil)
				}
			}
		}
	}
	components, err := o.Client.ListComponents(ctx, &operatorv1.ListComponentsRequest{Namespace: o.Namespace})
	add(KindComponent, components.GetComponents(), err)
	endpoints, err := o.Client.ListHTTPEndpoints(ctx, &operatorv1.ListHTTPEndpointsRequest{Namespace: o.Namespace})
	add(KindHTTPEndpoint, endpoints.GetHttpEndpoints(), err)
	subscriptions, err := o.Client.ListSubscriptionsV2(ctx, &operatorv1.ListSubscriptionsRequest{Namespace: o.Namespace})
	add(KindSubscription, subscriptions.GetSubscriptions(), err)
	resiliencies, err := o.Client.ListResiliency(ctx, &operatorv1.ListResiliencyRequest{Namespace: o.Namespace})
	add(KindResiliency, resiliencies.GetResiliencies(), err)
	policies, err := o.Client.ListWorkflowAccessPolicy(ctx, &operatorv1.ListWorkflowAccessPolicyRequest{Namespace: o.Namespace})
	add(KindWorkflowAccessPolicy, policies.GetPolicies(), err)
	servers, err := o.Client.ListMCPServers(ctx, &operatorv1.ListMCPServersRequest{Namespace: o.Namespace})
	add(KindMCPServer, servers.GetMcpServers(), err)
	return loaded, errors.Join(errs...)
}

func (o *Operator) configuration(ctx context.Context) (*Configuration, error) {
	if o.Configuration == "" {
		return NewConfiguration(), nil
	}
	res, err := o.Client.GetConfiguration(ctx, &operatorv1.GetConfigurationRequest{Name: o.Configuration, Namespace: o.Namespace})
	if err != nil {
		return nil, fmt.Errorf("ask the operator for Configuration %s: %w", o.Configuration, err)
	}
	if len(res.GetConfiguration()) == 0 {
		return nil, fmt.Errorf("there is no Configuration %q in namespace %q: create it, or remove the annotation dapr.io/config from the pod", o.Configuration, o.Namespace)
	}
	return ParseConfiguration("operator", res.GetConfiguration())
}

// reconnectPause is the longest pause before a broken stream is opened again.
const reconnectPause = 1500 * time.Millisecond

// Watch calls changed after a resource may have changed. It returns when ctx ends.
// It also calls changed after each connect, because changes may have been missed
// before.
func (o *Operator) Watch(ctx context.Context, changed func()) error {
	note := func(kind string, data []byte, typ operatorv1.ResourceEventType) {
		o.note(kind, data, typ)
		changed()
	}
	var streams sync.WaitGroup
	streams.Go(func() {
		changed := func(*operatorv1.ConfigurationUpdateEvent) { changed() }
		follow(ctx, changed, func() (grpc.ServerStreamingClient[operatorv1.ConfigurationUpdateEvent], error) {
			return o.Client.ConfigurationUpdate(ctx, &operatorv1.ConfigurationUpdateRequest{Namespace: o.Namespace})
		})
	})
	streams.Go(func() {
		changed := func(e *operatorv1.HTTPEndpointUpdateEvent) { note(KindHTTPEndpoint, e.GetHttpEndpoints(), e.GetType()) }
		follow(ctx, changed, func() (grpc.ServerStreamingClient[operatorv1.HTTPEndpointUpdateEvent], error) {
			return o.Client.HTTPEndpointUpdate(ctx, &operatorv1.HTTPEndpointUpdateRequest{Namespace: o.Namespace})
		})
	})
	streams.Go(func() {
		changed := func(e *operatorv1.ComponentUpdateEvent) { note(KindComponent, e.GetComponent(), e.GetType()) }
		follow(ctx, changed, func() (grpc.ServerStreamingClient[operatorv1.ComponentUpdateEvent], error) {
			return o.Client.ComponentUpdate(ctx, &operatorv1.ComponentUpdateRequest{Namespace: o.Namespace})
		})
	})
	streams.Go(func() {
		changed := func(e *operatorv1.SubscriptionUpdateEvent) { note(KindSubscription, e.GetSubscription(), e.GetType()) }
		follow(ctx, changed, func() (grpc.ServerStreamingClient[operatorv1.SubscriptionUpdateEvent], error) {
			return o.Client.SubscriptionUpdate(ctx, &operatorv1.SubscriptionUpdateRequest{Namespace: o.Namespace})
		})
	})
	streams.Go(func() {
		changed := func(e *operatorv1.ResiliencyUpdateEvent) { note(KindResiliency, e.GetResiliency(), e.GetType()) }
		follow(ctx, changed, func() (grpc.ServerStreamingClient[operatorv1.ResiliencyUpdateEvent], error) {
			return o.Client.ResiliencyUpdate(ctx, &operatorv1.ResiliencyUpdateRequest{Namespace: o.Namespace})
		})
	})
	streams.Go(func() {
		changed := func(e *operatorv1.WorkflowAccessPolicyUpdateEvent) {
			note(KindWorkflowAccessPolicy, e.GetPolicy(), e.GetType())
		}
		follow(ctx, changed, func() (grpc.ServerStreamingClient[operatorv1.WorkflowAccessPolicyUpdateEvent], error) {
			return o.Client.WorkflowAccessPolicyUpdate(ctx, &operatorv1.WorkflowAccessPolicyUpdateRequest{Namespace: o.Namespace})
		})
	})
	streams.Go(func() {
		changed := func(e *operatorv1.MCPServerUpdateEvent) { note(KindMCPServer, e.GetMcpServer(), e.GetType()) }
		follow(ctx, changed, func() (grpc.ServerStreamingClient[operatorv1.MCPServerUpdateEvent], error) {
			return o.Client.MCPServerUpdate(ctx, &operatorv1.MCPServerUpdateRequest{Namespace: o.Namespace})
		})
	})
	<-ctx.Done()
	streams.Wait()
	return nil
}

// follow keeps one stream open until ctx ends. It calls changed with each event, and with nil for
// a new stream.
func follow[E any](ctx context.Context, changed func(*E), open func() (grpc.ServerStreamingClient[E], error)) {
	for {
		stream, err := open()
		if err == nil {
			// Headers mean that the operator will send all further changes. Older operators
			// send them with the first change. There are no headers if it rejects the call.
			if headers, _ := stream.Header(); headers != nil {
				changed(nil)
			}
		}
		for err == nil {
			var event *E
			if event, err = stream.Recv(); err == nil {
				changed(event)
			}
		}
		if capability.ResourceKinds.Missing(err) {
			return
		}
		if !backoff.Sleep(ctx, backoff.Jitter(reconnectPause)) { // so that not all sidecars connect at once
			return
		}
	}
}

// nameAndVersion returns which version of which resource a document is.
func nameAndVersion(data []byte) (name, version string) {
	var document struct {
		Metadata struct{ Name, ResourceVersion string }
	}
	_ = json.Unmarshal(data, &document) // Load reports mistakes
	return document.Metadata.Name, document.Metadata.ResourceVersion
}

// note keeps the resource of an event. No data means that the stream is new. Then the next list
// is newer than all events before.
func (o *Operator) note(kind string, data []byte, typ operatorv1.ResourceEventType) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.changes == nil {
		o.changes = make(map[string]map[string]change)
	}
	if len(data) == 0 || o.changes[kind] == nil {
		o.changes[kind] = make(map[string]change)
	}
	if name, version := nameAndVersion(data); name != "" {
		o.changes[kind][name] = change{data, version, typ == operatorv1.ResourceEventType_DELETED}
	}
}

// update adds the changes that a list does not have yet: an operator can send an event before its
// lists are up to date.
func (o *Operator) update(kind string, listed [][]byte) [][]byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	changes := o.changes[kind]
	var current [][]byte
	old := make(map[string]bool)
	for _, data := range listed {
		name, version := nameAndVersion(data)
		// Versions have no order, so another version counts as an older one. Otherwise, the event of
		// the newer version follows.
		if c, changed := changes[name]; changed && (c.deleted || c.version != version) {
			old[name] = true
			continue
		}
		delete(changes, name)
		current = append(current, data)
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		if c := changes[name]; !c.deleted {
			current = append(current, c.data)
		} else if !old[name] {
			delete(changes, name)
		}
	}
	return current
}
