package pubsub

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// listTimeout is how long the app has to list its subscriptions.
const listTimeout = 10 * time.Second

// list queries the app for its subscriptions, and retries until it responds. It calls tried
// after the first attempt, so that declared subscriptions do not wait longer.
func (b *Block) list(ctx context.Context, tried func()) {
	defer tried()
	if b.o.OnlyDeclared || b.o.App == nil {
		return
	}
	query := b.listHTTP
	if !b.o.App.Protocol().IsHTTP() {
		query = b.listGRPC
	}
	target := &outbound.Target{Timeout: listTimeout, Retry: resiliency.Persistent}
	_ = outbound.Do(ctx, target, 0, func(ctx context.Context) error { // it fails only if ctx ends
		specs, err := query(ctx)
		if err == nil {
			valid := b.validSubscriptions(specs)
			b.subscriptions.setProgrammatic(valid)
			b.warnIgnored()
		} else if ctx.Err() == nil {
			b.log.Warn("cannot get the list of subscriptions from the app; trying again", "error", err)
		}
		tried()
		return err
	})
}

// validSubscriptions leaves out subscriptions with a mistake and logs the reason.
func (b *Block) validSubscriptions(specs []resource.SubscriptionSpec) []*subscription {
	var all []*subscription
	for _, spec := range specs {
		s, err := newSubscription(spec, programmaticType)
		switch {
		case spec.PubsubName == "":
			err = &fieldError{"pubsubname", "missing"}
		case spec.Topic == "":
			err = &fieldError{"topic", "missing"}
		}
		if err != nil {
			b.log.Error("the app lists a subscription with a mistake, which is ignored", "component", spec.PubsubName, "topic", spec.Topic, "error", err)
			continue
		}
		all = append(all, s)
	}
	return all
}

// listPath is where an HTTP app lists its subscriptions.
const listPath = "/dapr/subscribe"

func (b *Block) listHTTP(ctx context.Context) ([]resource.SubscriptionSpec, error) {
	resp, err := b.o.App.Invoke(ctx, &app.Request{Verb: http.MethodGet, Path: listPath, Header: http.Header{"Dapr-App-Id": {b.o.AppID}}})
	if err != nil {
		return nil, err
	}
	body, err := resp.ReadAll(cmp.Or(b.o.MaxBodySize, 4<<20))
	if err != nil {
		return nil, err
	}
	switch {
	case resp.Status >= http.StatusInternalServerError:
		return nil, fmt.Errorf("GET %s responded with %d", listPath, resp.Status)
	case resp.Status == http.StatusNotFound, len(body) == 0:
		return nil, nil
	case resp.Status != http.StatusOK:
		b.log.Warn(fmt.Sprintf("the app responded to GET %s with %d, so it is not subscribed to anything: respond with 404 if that is right", listPath, resp.Status))
		return nil, nil
	}
	var entries []json.RawMessage
	if err := json.Unmarshal(body, &entries); err != nil {
		b.log.Warn(fmt.Sprintf("the app responded to GET %s with %q, not with a JSON list, so it is not subscribed to anything: respond with 404 if that is right",
			listPath, cmp.Or(resp.Header.Get("Content-Type"), "text")))
		return nil, nil //nolint:nilerr // asking again would not help
	}
	specs := make([]resource.SubscriptionSpec, 0, len(entries))
	for i, entry := range entries {
		var s struct {
			resource.SubscriptionSpec
			Route string `json:"route"` // the only route, in the older form
		}
		if err := json.Unmarshal(entry, &s); err != nil {
			b.log.Error(fmt.Sprintf("the app responded to GET %s with a list whose item %d has a mistake, which is ignored: %v", listPath, i+1, err))
			continue
		}
		s.Routes.Default = cmp.Or(s.Routes.Default, s.Route)
		specs = append(specs, s.SubscriptionSpec)
	}
	return specs, nil
}

func (b *Block) listGRPC(ctx context.Context) ([]resource.SubscriptionSpec, error) {
	list, err := app.Callback(ctx, b.o.App, runtimev1.AppCallbackClient.ListTopicSubscriptions, new(emptypb.Empty))
	if status.Code(err) == codes.Unimplemented {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var specs []resource.SubscriptionSpec
	for _, s := range list.GetSubscriptions() {
		spec := resource.SubscriptionSpec{
			PubsubName: s.GetPubsubName(), Topic: s.GetTopic(), Metadata: s.GetMetadata(), DeadLetterTopic: s.GetDeadLetterTopic(),
			Routes: resource.Routes{Default: s.GetRoutes().GetDefault()},
			BulkSubscribe: resource.BulkSubscribe{
				Enabled: s.GetBulkSubscribe().GetEnabled(), MaxMessagesCount: int(s.GetBulkSubscribe().GetMaxMessagesCount()),
				MaxAwaitDurationMs: int(s.GetBulkSubscribe().GetMaxAwaitDurationMs()),
			},
		}
		for _, r := range s.GetRoutes().GetRules() {
			spec.Routes.Rules = append(spec.Routes.Rules, resource.Rule{Match: r.GetMatch(), Path: r.GetPath()})
		}
		if len(spec.Routes.Rules) == 0 && spec.Routes.Default == "" {
			spec.Routes.Rules = []resource.Rule{{}} // all events, with an empty path: SDKs find the handler by it
		}
		specs = append(specs, spec)
	}
	return specs, nil
}
