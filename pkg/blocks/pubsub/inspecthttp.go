package pubsub

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/inspect"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// operatorRoutes returns the routes of package topicapi.
func (b *Block) operatorRoutes() []httpapi.Route {
	route := func(name, method, tail string, h func(*http.Request) (any, error)) httpapi.Route {
		return httpapi.Route{
			Methods: []string{method}, Path: topicapi.Path + tail, Group: subscribeGroup, Version: "v1alpha1", ErrorCategory: errorCategory,
			Name: name, YieldsToApp: true, Untraced: true,
			Handler: func(w http.ResponseWriter, r *http.Request) error {
				ctx, cancel := context.WithCancel(r.Context())
				defer cancel()
				stopWatching := context.AfterFunc(b.shutdown, cancel)
				defer stopWatching()
				if method == http.MethodGet {
					timeout := time.AfterFunc(inspect.Timeout, cancel)
					defer timeout.Stop()
				}
				response, err := h(r.WithContext(ctx))
				if err != nil {
					return err
				}
				return httpapi.WriteJSON(w, http.StatusOK, response)
			},
		}
	}
	cancel := route("CancelDelayedEvents", http.MethodPost, "/{pubsub}/cancel", b.cancelDelayed)
	cancel.Group = group // canceling changes what the app has published
	return []httpapi.Route{
		route("ListTopics", http.MethodGet, "", b.listOwn),
		route("ListTopicSubscribers", http.MethodGet, "/{pubsub}", b.inspecting(b.listAll)),
		route("PeekTopic", http.MethodGet, "/{pubsub}/events", b.inspecting(b.peek)),
		route("ReplayDeadLetters", http.MethodPost, "/{pubsub}/replay", b.inspecting(b.replay)),
		route("PurgeTopic", http.MethodPost, "/{pubsub}/purge", b.inspecting(b.purge)),
		route("UnsubscribeTopic", http.MethodPost, "/{pubsub}/unsubscribe", b.inspecting(b.unsubscribe)),
		route("ListDelayedEvents", http.MethodGet, "/{pubsub}/delayed", b.listDelayed),
		cancel,
	}
}

// inspecting returns a handler that opens the broker of a request for h, and turns errors of the driver into errors of the API.
func (b *Block) inspecting(h func(*http.Request, *broker.Broker, broker.Inspector) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		name := httpapi.Param(r, "pubsub")
		open, err := b.open(name)
		if err != nil {
			return nil, err
		}
		defer open.Release()
		in, ok := open.Component.PubSub.(broker.Inspector)
		if !ok {
			return nil, inspect.Errorf(http.StatusNotImplemented, "pubsub %s: %s", name, inspect.CannotInspect)
		}
		response, err := h(r, open.Component, in)
		_, isAPIError := errors.AsType[*apierror.Error](err)
		if err != nil && !isAPIError {
			err = inspect.Errorf(http.StatusInternalServerError, "pubsub %s: %w", name, open.Component.Secrets.Err(err))
		}
		return response, err
	}
}

func checkRead(br *broker.Broker, topic string) error {
	invalid := br.ValidateTopic(topic, true)
	switch {
	case topic == "":
		return errNoTopic(br.Name)
	case invalid != nil:
		return errTopic(br.Name, topic, invalid)
	case !br.MayRead(topic):
		return br.Forbidden(topic)
	}
	return nil
}

// visibleConsumers returns the running consumers of a broker by topic. A stopped app has no running consumers, so each
// of its recorded subscriptions gets a consumer that never runs, through which the dead letters can be read.
func (b *Block) visibleConsumers(br *broker.Broker) map[string][]*delivery.Consumer {
	all := b.delivery.ConsumersOf(br)
	if b.o.Kept == nil {
		return all
	}
	for _, s := range b.o.Kept.Subscriptions {
		if s.PubSub == br.Name {
			spec := resource.SubscriptionSpec{PubsubName: s.PubSub, Topic: s.Topic, DeadLetterTopic: s.DeadLetterTopic}
			all[s.Topic] = append(all[s.Topic], b.delivery.NewConsumer(br, &subscription.Subscription{SubscriptionSpec: spec}, nil))
		}
	}
	return all
}

// listOwn lists the app's subscriptions on all brokers. With ?delayed=true, the listing has the counts of delayed events
// instead.
func (b *Block) listOwn(r *http.Request) (any, error) {
	l := topicapi.Listing{Subscriptions: []topicapi.Subscription{}}
	wanted := httpapi.Query(r, "topic")
	if httpapi.Query(r, "delayed") == "true" {
		b.countDelayed(r.Context(), &l, wanted)
		return l, nil
	}
	for _, name := range b.brokers.Names() {
		open, err := b.brokers.Get(name)
		if err != nil {
			continue // a broker that is not open has no running subscriptions
		}
		br := open.Component
		_, inspectable := br.PubSub.(broker.Inspector)
		l.Brokers = append(l.Brokers, topicapi.Broker{Name: name, Inspectable: inspectable, Scoped: br.Scopes.RestrictReading()})
		for topic, consumers := range b.visibleConsumers(br) {
			c := consumers[0]
			if wanted == "" || wanted == topic || wanted == c.Subscription().DeadLetterTopic {
				l.Subscriptions = append(l.Subscriptions, inspect.Status(r.Context(), c))
			}
		}
		open.Release()
	}
	return l, nil
}

// listAll lists the subscribers that one broker has, of all apps.
func (b *Block) listAll(r *http.Request, br *broker.Broker, in broker.Inspector) (any, error) {
	l := topicapi.Listing{Subscriptions: []topicapi.Subscription{}}
	wanted := httpapi.Query(r, "topic")
	if wanted != "" {
		if checkRead(br, wanted) != nil {
			return l, nil //nolint:nilerr // the topic is only a filter, which then matches nothing
		}
		wanted = br.Prefix + wanted
	}
	all, err := in.Subscribers(r.Context(), wanted)
	for _, s := range all {
		if topic, ok := strings.CutPrefix(s.Topic, br.Prefix); ok && br.MayRead(topic) {
			status := topicapi.Subscription{PubSub: br.Name, Topic: topic, Consumer: s.Consumer}
			inspect.CountWaiting(r.Context(), br, in, &status)
			l.Subscriptions = append(l.Subscriptions, status)
		}
	}
	return l, err
}

func pageLimit(r *http.Request) (int, error) {
	limit, err := strconv.Atoi(cmp.Or(httpapi.Query(r, "limit"), strconv.Itoa(topicapi.DefaultLimit)))
	if err != nil || limit < 1 || limit > topicapi.MaxLimit {
		return 0, inspect.Errorf(http.StatusBadRequest, "limit must be a number from 1 to %d", topicapi.MaxLimit)
	}
	return limit, nil
}

func (b *Block) peek(r *http.Request, br *broker.Broker, in broker.Inspector) (any, error) {
	ctx := r.Context()
	topic := httpapi.Query(r, "topic")
	if err := checkRead(br, topic); err != nil {
		return nil, err
	}
	after, err := inspect.ParsePosition(httpapi.Query(r, "after"))
	if err != nil {
		return nil, err
	}
	p := &inspect.Pager{Page: topicapi.Page{Events: []topicapi.Event{}}}
	if p.Limit, err = pageLimit(r); err != nil {
		return nil, err
	}
	switch of := httpapi.Query(r, "of"); of {
	case "", topicapi.Waiting:
		consumerID := cmp.Or(httpapi.Query(r, "consumer"), br.ConsumerID)
		if own := b.delivery.ConsumersOf(br)[topic]; len(own) > 0 && consumerID == br.ConsumerID {
			p.Consumer = own[0] // The consumers of a topic share their diagnostics.
		}
		if _, only := b.heldByBroadcasts(br, topic); only && consumerID == br.ConsumerID {
			err = inspect.Peek(br, topic, in.Stored(ctx, br.Prefix+topic, after), p)
			break
		}
		events := in.Waiting(ctx, broker.Subscriber{Topic: br.Prefix + topic, Consumer: consumerID}, after)
		err = inspect.Peek(br, topic, events, p)
	case topicapi.Stored:
		if own := b.delivery.ConsumersOf(br)[topic]; len(own) > 0 {
			p.Drops = own[0].Drops()
		}
		events := in.Stored(ctx, br.Prefix+topic, after)
		err = inspect.Peek(br, topic, events, p)
	case topicapi.DeadLetters:
		err = b.peekDeadLetters(ctx, br, in, topic, after, p)
	default:
		err = inspect.Errorf(http.StatusBadRequest, "of is %.50q: use %s, %s or %s", of, topicapi.Waiting, topicapi.DeadLetters, topicapi.Stored)
	}
	return p.Page, err
}

func (b *Block) peekDeadLetters(ctx context.Context, br *broker.Broker, in broker.Inspector, topic string, after broker.Position, p *inspect.Pager) error {
	c, err := b.deadLetterConsumer(br, topic)
	if err != nil {
		return err
	}
	d, err := inspect.OpenDeadLetters(ctx, c, in)
	if err != nil {
		return err
	}
	return d.Peek(ctx, after, p)
}

// deadLetterConsumer returns the consumer of a topic that has a dead-letter topic.
func (b *Block) deadLetterConsumer(br *broker.Broker, topic string) (*delivery.Consumer, error) {
	consumers := b.visibleConsumers(br)[topic]
	if len(consumers) == 0 || consumers[0].Subscription().DeadLetterTopic == "" {
		return nil, inspect.Errorf(http.StatusConflict, "the app has no running subscription with a deadLetterTopic to the topic %s of pubsub %s", topic, br.Name)
	}
	return consumers[0], nil
}

var (
	replayForm      = jsonbody.New(jsonbody.Rules{Conditions: []string{"ids", "after"}, Guarded: true}, topicapi.Replay{})
	purgeForm       = jsonbody.New(jsonbody.Rules{Conditions: []string{"onlyHeld"}, Guarded: true}, topicapi.Purge{})
	unsubscribeForm = jsonbody.New(jsonbody.Rules{Guarded: true}, topicapi.Unsubscribe{})
)

func (b *Block) replay(r *http.Request, br *broker.Broker, in broker.Inspector) (any, error) {
	var req topicapi.Replay
	if err := httpapi.DecodeJSON(r, replayForm.Of(&req)); err != nil {
		return nil, err
	}
	if err := checkRead(br, req.Topic); err != nil {
		return nil, err
	}
	after, err := inspect.ParsePosition(req.After)
	if err != nil {
		return nil, err
	}
	if req.By != "" && req.By != topicapi.ByID && req.By != topicapi.ByPosition {
		return nil, inspect.Errorf(http.StatusBadRequest, "by is %.50q: use %s or %s", req.By, topicapi.ByID, topicapi.ByPosition)
	}
	c, err := b.deadLetterConsumer(br, req.Topic)
	if err != nil {
		return nil, err
	}
	if b.o.Kept != nil {
		return nil, inspect.Errorf(http.StatusConflict, "the app %s does not run, so its dead letters can only be read", b.o.AppID)
	}
	return inspect.ReplayDeadLetters(r.Context(), c, in, &req, after)
}

func (b *Block) purge(r *http.Request, br *broker.Broker, in broker.Inspector) (any, error) {
	var req topicapi.Purge
	if err := httpapi.DecodeJSON(r, purgeForm.Of(&req)); err != nil {
		return nil, err
	}
	if err := checkRead(br, req.Topic); err != nil {
		return nil, err
	}
	if br.IsInternal(req.Topic) {
		return nil, inspect.Errorf(http.StatusConflict, "the topic %s belongs to the sidecar itself, and cannot be purged", req.Topic)
	}
	defer func() {
		for _, c := range b.delivery.ConsumersOf(br)[req.Topic] {
			c.Resubscribe()
		}
	}()
	if req.OnlyHeld {
		return topicapi.Purged{}, nil
	}
	if held, only := b.heldByBroadcasts(br, req.Topic); only {
		return topicapi.Purged{Removed: held, AtLeast: true}, nil
	}
	count, err := in.Backlog(r.Context(), broker.Subscriber{Topic: br.Prefix + req.Topic, Consumer: br.ConsumerID})
	if err != nil {
		return nil, err
	}
	if err := in.Purge(r.Context(), br.Prefix+req.Topic); err != nil {
		return nil, err
	}
	b.log.Warn("the waiting events were purged", "component", br.Name, "topic", req.Topic, "events", count.Events)
	return topicapi.Purged{Removed: count.Events, AtLeast: count.AtLeast}, nil
}

// unsubscribe removes a subscriber that was given up. It may belong to another app, which has no sidecar any more.
func (b *Block) unsubscribe(r *http.Request, br *broker.Broker, in broker.Inspector) (any, error) {
	var req topicapi.Unsubscribe
	if err := httpapi.DecodeJSON(r, unsubscribeForm.Of(&req)); err != nil {
		return nil, err
	}
	if err := checkRead(br, req.Topic); err != nil {
		return nil, err
	}
	if br.IsInternal(req.Topic) {
		return nil, inspect.Errorf(http.StatusConflict, "the topic %s belongs to the sidecar itself, and keeps its subscribers", req.Topic)
	}
	_, onlyBroadcasts := b.heldByBroadcasts(br, req.Topic)
	isSubscribed := len(b.delivery.ConsumersOf(br)[req.Topic]) > 0 && !onlyBroadcasts
	if isSubscribed && req.Consumer == br.ConsumerID {
		return nil, inspect.Errorf(http.StatusConflict, "the app still subscribes to the topic %s: remove its subscription first", req.Topic)
	}
	subscriber := broker.Subscriber{Topic: br.Prefix + req.Topic, Consumer: req.Consumer}
	all, err := in.Subscribers(r.Context(), subscriber.Topic)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(all, subscriber) {
		return nil, inspect.Errorf(http.StatusNotFound, `the topic %s has no subscriber %.100q; "dapr topics" lists all`, req.Topic, req.Consumer)
	}
	count, err := in.Backlog(r.Context(), subscriber)
	if err != nil {
		return nil, err
	}
	if err := in.Unsubscribe(r.Context(), subscriber); err != nil {
		return nil, err
	}
	b.log.Warn("a subscriber was removed with its waiting events", "component", br.Name, "topic", req.Topic, "consumer", req.Consumer, "events", count.Events)
	return topicapi.Purged{Removed: count.Events, AtLeast: count.AtLeast}, nil
}

// heldByBroadcasts counts the topic's events in memory if the app reads it only through broadcasts, for which the broker
// has no backlog.
func (b *Block) heldByBroadcasts(br *broker.Broker, topic string) (held int64, only bool) {
	consumers := b.delivery.ConsumersOf(br)[topic]
	for _, c := range consumers {
		if !c.Subscription().Broadcast {
			return 0, false
		}
		held += c.Held()
	}
	return held, len(consumers) > 0
}

// watch responds with the events of a topic, one CloudEvent per line, until the client or the
// sidecar ends. A line with only a number counts events for which the client was too slow.
func (b *Block) watch(w http.ResponseWriter, r *http.Request) error {
	name := broker.TopicName{PubSub: httpapi.Param(r, "pubsub"), Topic: httpapi.Param(r, "topic")}
	open, err := b.open(name.PubSub)
	if err != nil {
		return err
	}
	open.Release()
	if name.Topic == "" {
		return errNoTopic(name.PubSub)
	}
	b.watchers.Serve(b.shutdown, w, r, name)
	return nil
}
