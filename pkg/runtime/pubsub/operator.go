package pubsub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/jsonbody"
	"github.com/hyperdapr/dapr/pkg/topicapi"
)

// inspectTimeout is the timeout for a read-only request to the broker.
const inspectTimeout = 50 * time.Second

const cannotInspect = "this broker cannot show, replay or purge its events; the local broker, NATS JetStream and Redis can"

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
					timeout := time.AfterFunc(inspectTimeout, cancel)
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
	cancel.Group = group // it changes what the app has published
	return []httpapi.Route{
		route("ListTopics", http.MethodGet, "", b.listOwn),
		route("ListTopicSubscribers", http.MethodGet, "/{pubsub}", b.inspecting(b.listAll)),
		route("PeekTopic", http.MethodGet, "/{pubsub}/events", b.inspecting(b.peek)),
		route("ReplayDeadLetters", http.MethodPost, "/{pubsub}/replay", b.inspecting(b.replay)),
		route("PurgeTopic", http.MethodPost, "/{pubsub}/purge", b.inspecting(b.purge)),
		route("ListDelayedEvents", http.MethodGet, "/{pubsub}/delayed", b.listDelayed),
		cancel,
	}
}

func errOperator(status int, format string, args ...any) *apierror.Error {
	return apierror.New("ERR_PUBSUB_INSPECT", status, codes.FailedPrecondition, format, args...)
}

// inspecting returns a handler that opens the broker of a request for h, and turns errors of the driver into errors of the API.
func (b *Block) inspecting(h func(*http.Request, *broker, Inspector) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		name := httpapi.Param(r, "pubsub")
		open, err := b.open(name)
		if err != nil {
			return nil, err
		}
		defer open.Release()
		in, ok := open.Component.PubSub.(Inspector)
		if !ok {
			return nil, errOperator(http.StatusNotImplemented, "pubsub %s: %s", name, cannotInspect)
		}
		response, err := h(r, open.Component, in)
		_, isAPIError := errors.AsType[*apierror.Error](err)
		if err != nil && !isAPIError {
			err = errOperator(http.StatusInternalServerError, "pubsub %s: %w", name, open.Component.secrets.Err(err))
		}
		return response, err
	}
}

// mayRead reports whether the scopes let the app see the events of a topic.
func (br *broker) mayRead(topic string) bool {
	return br.scopes.maySubscribe(topic) && br.scopes.mayReceive(topic, br.Matches)
}

func (b *Block) checkRead(br *broker, topic string) error {
	invalid := br.checkTopic(topic, true)
	switch {
	case topic == "":
		return errNoTopic(br.name)
	case invalid != nil:
		return errTopic(br.name, topic, invalid)
	case !br.mayRead(topic):
		return errForbidden(br.name, topic, b.o.AppID)
	}
	return nil
}

// visibleConsumers returns the running consumers of a broker by topic. For the subscriptions of a kept app, it adds consumers
// that never run and have no sender.
func (b *Block) visibleConsumers(br *broker) map[string][]*consumer {
	all := b.running.of(br)
	if b.o.Kept == nil {
		return all
	}
	for _, s := range b.o.Kept.Subscriptions {
		if s.PubSub == br.name {
			spec := resource.SubscriptionSpec{PubsubName: s.PubSub, Topic: s.Topic, DeadLetterTopic: s.DeadLetterTopic}
			all[s.Topic] = append(all[s.Topic], b.newConsumer(br, &subscription{SubscriptionSpec: spec}, nil))
		}
	}
	return all
}

// listOwn lists the subscriptions of this app, on all brokers, or else its delayed events.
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
			continue // it has no running subscriptions
		}
		br := open.Component
		_, inspectable := br.PubSub.(Inspector)
		l.Brokers = append(l.Brokers, topicapi.Broker{Name: name, Inspectable: inspectable, Scoped: br.scopes.restrictReading()})
		for topic, consumers := range b.visibleConsumers(br) {
			c := consumers[0]
			if wanted == "" || wanted == topic || wanted == c.current.Load().DeadLetterTopic {
				l.Subscriptions = append(l.Subscriptions, c.status(r.Context()))
			}
		}
		open.Release()
	}
	return l, nil
}

func (c *consumer) status(ctx context.Context) topicapi.Subscription {
	s := c.current.Load()
	status := topicapi.Subscription{PubSub: c.broker.name, Topic: c.topic, Consumer: c.broker.consumerID, DeadLetterTopic: s.DeadLetterTopic, Internal: s.internal}
	in, ok := c.broker.PubSub.(Inspector)
	if !ok {
		status.Problem = cannotInspect
		return status
	}
	c.broker.countWaiting(ctx, in, &status)
	if s.DeadLetterTopic == "" {
		return status
	}
	count, err := c.countDeadLetters(ctx, in)
	if err == nil {
		status.DeadLetters = &count
	} else if status.Problem == "" {
		status.Problem = "cannot count the dead letters: " + c.broker.secrets.Text(err.Error())
	}
	return status
}

func (c *consumer) countDeadLetters(ctx context.Context, in Inspector) (topicapi.Count, error) {
	d, err := c.deadLetters(ctx, in)
	if err != nil {
		return topicapi.Count{}, err
	}
	return d.count(ctx)
}

// countWaiting sets the backlog in s, or else the reason why it is unknown.
func (br *broker) countWaiting(ctx context.Context, in Inspector, s *topicapi.Subscription) {
	count, err := in.Backlog(ctx, Subscriber{br.prefix + s.Topic, s.Consumer})
	if err != nil {
		s.Problem = "cannot count the waiting events: " + br.secrets.Text(err.Error())
		return
	}
	s.Waiting = &count
}

// listAll lists the subscribers that one broker has, of all apps.
func (b *Block) listAll(r *http.Request, br *broker, in Inspector) (any, error) {
	l := topicapi.Listing{Subscriptions: []topicapi.Subscription{}}
	wanted := httpapi.Query(r, "topic")
	if wanted != "" {
		if b.checkRead(br, wanted) != nil {
			return l, nil //nolint:nilerr // the topic is only a filter, which then matches nothing
		}
		wanted = br.prefix + wanted
	}
	all, err := in.Subscribers(r.Context(), wanted)
	for _, s := range all {
		if topic, ok := strings.CutPrefix(s.Topic, br.prefix); ok && br.mayRead(topic) {
			status := topicapi.Subscription{PubSub: br.name, Topic: topic, Consumer: s.Consumer}
			br.countWaiting(r.Context(), in, &status)
			l.Subscriptions = append(l.Subscriptions, status)
		}
	}
	return l, err
}

func parsePosition(text string) (p Position, err error) {
	if err := p.UnmarshalText([]byte(text)); err != nil {
		return p, errOperator(http.StatusBadRequest, "after: %w", err)
	}
	return p, nil
}

func pageLimit(r *http.Request) (int, error) {
	limit, err := strconv.Atoi(cmp.Or(httpapi.Query(r, "limit"), strconv.Itoa(topicapi.DefaultLimit)))
	if err != nil || limit < 1 || limit > topicapi.MaxLimit {
		return 0, errOperator(http.StatusBadRequest, "limit must be a number from 1 to %d", topicapi.MaxLimit)
	}
	return limit, nil
}

func (b *Block) peek(r *http.Request, br *broker, in Inspector) (any, error) {
	ctx := r.Context()
	topic := httpapi.Query(r, "topic")
	if err := b.checkRead(br, topic); err != nil {
		return nil, err
	}
	after, err := parsePosition(httpapi.Query(r, "after"))
	if err != nil {
		return nil, err
	}
	p := &pager{Page: topicapi.Page{Events: []topicapi.Event{}}}
	if p.limit, err = pageLimit(r); err != nil {
		return nil, err
	}
	switch of := httpapi.Query(r, "of"); of {
	case "", topicapi.Waiting:
		consumerID := cmp.Or(httpapi.Query(r, "consumer"), br.consumerID)
		events := in.Waiting(ctx, Subscriber{br.prefix + topic, consumerID}, after)
		err = br.peek(topic, events, p)
	case topicapi.Stored:
		events := in.Stored(ctx, br.prefix+topic, after)
		err = br.peek(topic, events, p)
	case topicapi.DeadLetters:
		err = b.peekDeadLetters(ctx, br, in, topic, after, p)
	default:
		err = errOperator(http.StatusBadRequest, "of is %.50q: use %s, %s or %s", of, topicapi.Waiting, topicapi.DeadLetters, topicapi.Stored)
	}
	return p.Page, err
}

func (b *Block) peekDeadLetters(ctx context.Context, br *broker, in Inspector, topic string, after Position, p *pager) error {
	c, err := b.deadLetterConsumer(br, topic)
	if err != nil {
		return err
	}
	d, err := c.deadLetters(ctx, in)
	if err != nil {
		return err
	}
	return d.peek(ctx, after, p)
}

// deadLetterConsumer returns the consumer of a topic that has a dead-letter topic.
func (b *Block) deadLetterConsumer(br *broker, topic string) (*consumer, error) {
	consumers := b.visibleConsumers(br)[topic]
	if len(consumers) == 0 || consumers[0].current.Load().DeadLetterTopic == "" {
		return nil, errOperator(http.StatusConflict, "the app has no running subscription with a deadLetterTopic to the topic %s of pubsub %s", topic, br.name)
	}
	return consumers[0], nil
}

var (
	replayForm = jsonbody.New(jsonbody.Rules{Conditions: []string{"ids", "after"}, Guarded: true}, topicapi.Replay{})
	purgeForm  = jsonbody.New(jsonbody.Rules{Conditions: []string{"onlyHeld"}, Guarded: true}, topicapi.Purge{})
)

func (b *Block) replay(r *http.Request, br *broker, in Inspector) (any, error) {
	var req topicapi.Replay
	if err := httpapi.DecodeJSON(r, replayForm.Of(&req)); err != nil {
		return nil, err
	}
	if err := b.checkRead(br, req.Topic); err != nil {
		return nil, err
	}
	after, err := parsePosition(req.After)
	if err != nil {
		return nil, err
	}
	if req.By != "" && req.By != topicapi.ByID && req.By != topicapi.ByPosition {
		return nil, errOperator(http.StatusBadRequest, "by is %.50q: use %s or %s", req.By, topicapi.ByID, topicapi.ByPosition)
	}
	c, err := b.deadLetterConsumer(br, req.Topic)
	if err != nil {
		return nil, err
	}
	if b.o.Kept != nil {
		return nil, errOperator(http.StatusConflict, "the app %s does not run, so its dead letters can only be read", b.o.AppID)
	}
	if err := c.replaying.Acquire(r.Context(), 1); err != nil {
		return nil, fmt.Errorf("wait for another replay: %w", err)
	}
	defer c.replaying.Release(1)
	d, err := c.deadLetters(r.Context(), in)
	if err != nil {
		return nil, err
	}
	if req.By == "" && req.After == "" { // later pages have been checked with the first
		if err := d.checkUnambiguous(r.Context(), req.IDs); err != nil {
			return nil, err
		}
	}
	return d.replay(r.Context(), &req, after)
}

func (b *Block) purge(r *http.Request, br *broker, in Inspector) (any, error) {
	var req topicapi.Purge
	if err := httpapi.DecodeJSON(r, purgeForm.Of(&req)); err != nil {
		return nil, err
	}
	if err := b.checkRead(br, req.Topic); err != nil {
		return nil, err
	}
	if _, internal := br.internalTopics.Load(req.Topic); internal {
		return nil, errOperator(http.StatusConflict, "the topic %s belongs to the sidecar itself, and cannot be purged", req.Topic)
	}
	defer func() {
		for _, c := range b.running.of(br)[req.Topic] {
			c.resubscribe()
		}
	}()
	if req.OnlyHeld {
		return topicapi.Purged{}, nil
	}
	count, err := in.Backlog(r.Context(), Subscriber{br.prefix + req.Topic, br.consumerID})
	if err != nil {
		return nil, err
	}
	if err := in.Purge(r.Context(), br.prefix+req.Topic); err != nil {
		return nil, err
	}
	b.log.Warn("the waiting events were purged", "component", br.name, "topic", req.Topic, "events", count.Events)
	return topicapi.Purged{Removed: count.Events, AtLeast: count.AtLeast}, nil
}
