package pubsub

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/discovery"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// listTimeout is how long the app has to list its subscriptions.
const listTimeout = 10 * time.Second

// appList is the app's response to the request for its subscriptions.
type appList struct {
	// found is false if the app has no route or method for the request.
	found bool
	specs []resource.SubscriptionSpec
	// warning says why the response is no list, or is empty. mistakes describe the items that cannot be read.
	warning  string
	mistakes []string
	// namesPubSub tells that an item of mistakes has a pubsubname.
	namesPubSub bool
}

// newListing returns the discovery.Question that asks the app for its subscriptions, or nil if the app is never asked.
func (b *Block) newListing() *discovery.Question {
	if b.o.OnlyDeclared || b.o.App == nil {
		return nil
	}
	request := "GET " + listPath
	if !b.o.App.Protocol().IsHTTP() {
		request = "ListTopicSubscriptions"
	}
	return discovery.New(discovery.Options{App: b.o.App, Request: request, Subject: "its subscriptions", Log: b.log, Symptoms: b.o.Symptoms})
}

// followList keeps the programmatic subscriptions equal to the app's list, until ctx ends. tried is called after each
// request, even a failed request, so declared subscriptions do not wait for an app that cannot list.
func (b *Block) followList(ctx context.Context, tried func()) {
	defer tried()
	if b.listing == nil {
		return
	}
	var last *appList
	b.listing.Follow(ctx, func(ctx context.Context, header http.Header) (bool, error) {
		defer tried()
		list, err := outbound.Call(ctx, &outbound.Target{Timeout: listTimeout}, 0, func(ctx context.Context) (appList, error) {
			return b.queryList(ctx, header)
		})
		if discovery.WillRetry(err) && ctx.Err() == nil {
			b.log.Warn("cannot get the list of subscriptions from the app; trying again", "error", err)
		}
		if err == nil && !reflect.DeepEqual(last, &list) {
			if last != nil && len(last.specs) > 0 && len(list.specs) == 0 {
				b.o.Symptoms.Notify(symptom.Notice{
					Kind: symptom.NoticeFailure, Title: "the app has stopped listing its subscriptions", Cause: "it gets no more events of the topic " + last.specs[0].Topic,
					Remedy: "if that is a mistake, check that it serves GET " + listPath + " (MapSubscribeHandler in .NET)",
				})
			}
			last = &list
			b.applyList(list)
		}
		return list.found, err
	})
}

func (b *Block) queryList(ctx context.Context, header http.Header) (appList, error) {
	if b.o.App.Protocol().IsHTTP() {
		return b.listHTTP(ctx, header)
	}
	return b.listGRPC(ctx)
}

// applyList replaces the programmatic subscriptions.
func (b *Block) applyList(list appList) {
	if list.warning != "" {
		b.log.Warn(list.warning + ", so it is not subscribed to anything: respond with 404 if that is right")
	}
	for _, mistake := range list.mistakes {
		b.log.Error(mistake)
	}
	valid, invalid := b.validSubscriptions(list.specs)
	// A catch-all route may respond with a list of anything.
	if len(list.mistakes) > 0 && list.namesPubSub {
		invalid = append(invalid, diagnostics.Setting("a subscription in the app's list", "%s", list.mistakes[0]))
	}
	b.ignored.setInvalid(invalid)
	b.subscriptions.SetProgrammatic(valid)
	b.warnIgnored()
}

// validSubscriptions leaves out subscriptions with a mistake, logs the reason, and returns it as a symptom.
func (b *Block) validSubscriptions(specs []resource.SubscriptionSpec) (valid []*subscription.Subscription, invalid []symptom.Symptom) {
	for _, spec := range specs {
		s, err := subscription.New(spec, subscription.Programmatic)
		switch {
		case spec.PubsubName == "":
			err = &subscription.FieldError{Field: "pubsubname", Message: "missing"}
		case spec.Topic == "":
			err = &subscription.FieldError{Field: "topic", Message: "missing"}
		}
		if err != nil {
			b.log.Error("the app lists a subscription with a mistake, which is ignored", "component", spec.PubsubName, "topic", spec.Topic, "error", err)
			if spec.PubsubName != "" || spec.Topic != "" {
				invalid = append(invalid, idleSymptom(spec.Topic, spec.PubsubName, "the app lists it with a mistake: "+err.Error()))
			}
			continue
		}
		valid = append(valid, s)
	}
	return valid, invalid
}

// listPath is where an HTTP app lists its subscriptions.
const listPath = "/dapr/subscribe"

func (b *Block) listHTTP(ctx context.Context, header http.Header) (appList, error) {
	header.Set("Dapr-App-Id", b.o.AppID)
	resp, err := b.o.App.Invoke(ctx, &app.Request{Verb: http.MethodGet, Path: listPath, Header: header})
	if err != nil {
		return appList{}, err
	}
	body, err := resp.ReadAll(cmp.Or(b.o.MaxBodySize, defaults.MaxBodySize))
	if err = cmp.Or(discovery.RefusalOf(resp.Status), err); err != nil {
		return appList{}, err
	}
	switch {
	case resp.Status >= http.StatusInternalServerError:
		return appList{}, fmt.Errorf("GET %s responded with %d", listPath, resp.Status)
	case resp.Status == http.StatusNotFound, resp.Status < http.StatusMultipleChoices && len(body) == 0:
		return appList{}, nil
	case resp.Status != http.StatusOK:
		return appList{warning: fmt.Sprintf("the app responded to GET %s with %d", listPath, resp.Status)}, nil
	}
	var entries []json.RawMessage
	if err := json.Unmarshal(body, &entries); err != nil {
		contentType := cmp.Or(resp.Header.Get("Content-Type"), "text")
		warning := fmt.Sprintf("the app responded to GET %s with %q, not with a JSON list", listPath, contentType)
		return appList{warning: warning}, nil //nolint:nilerr // asking again would not help
	}
	list := appList{found: true}
	for i, entry := range entries {
		var s struct {
			resource.SubscriptionSpec
			Route string `json:"route"` // the only route, in the older form
		}
		if err := json.Unmarshal(entry, &s); err != nil {
			list.mistakes = append(list.mistakes, fmt.Sprintf("the app responded to GET %s with a list whose item %d has a mistake, which is ignored: %v", listPath, i+1, err))
			list.namesPubSub = list.namesPubSub || bytes.Contains(bytes.ToLower(entry), []byte(`"pubsubname"`))
			continue
		}
		s.Routes.Default = cmp.Or(s.Routes.Default, s.Route)
		list.specs = append(list.specs, s.SubscriptionSpec)
	}
	return list, nil
}

func (b *Block) listGRPC(ctx context.Context) (appList, error) {
	list, err := app.Callback(ctx, b.o.App, runtimev1.AppCallbackClient.ListTopicSubscriptions, new(emptypb.Empty))
	if status.Code(err) == codes.Unimplemented {
		return appList{}, nil
	}
	if err != nil {
		return appList{}, err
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
			spec.Routes.Rules = []resource.Rule{{}} // all events, with an empty path: SDKs find the handler by the path
		}
		specs = append(specs, spec)
	}
	return appList{found: true, specs: specs}, nil
}
