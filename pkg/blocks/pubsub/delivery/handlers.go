package delivery

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
)

// A Subscription file reaches all replicas at once, also those whose version of the app lacks its route. This file tells
// their responses from those of a handler.

const (
	// askAfter is the number of failures after which an event that holds up others has its route checked with OPTIONS.
	// Usually another event settles the matter before.
	askAfter = 5
	// askTimeout limits a request that asks the app what it handles.
	askTimeout = 5 * time.Second
)

// sendToApp passes the event to a route of the app. It returns errNoHandler if the app responds as it would without the
// route, unless its process has shown that it has the route.
func (e *event) sendToApp(ctx context.Context, s *subscription.Subscription, path string, arrival Arrival) error {
	c := e.consumer
	listedByApp := s.Type != subscription.Declared
	if listedByApp || s.Internal || join.SessionOf(ctx) != nil {
		return c.send(ctx, s, path, arrival)
	}
	channel := c.manager.o.App
	process := channel.Process()
	err := c.send(ctx, s, path, arrival)
	switch {
	case err == nil, errors.Is(err, errDropped):
		c.handlers.Add(process, path)
		return err
	case c.handlers.Has(channel.Process(), path), !e.suggestsNoHandler(ctx, s, err):
		return err
	case e.hasFailed(askAfter) && c.holdsUpOthers(s) && allowsPost(ctx, channel, path):
		c.handlers.Add(process, path)
		return err
	}
	cause := strings.TrimPrefix(err.Error(), errRouteNotFound.Error()+": ")
	return withResponse(fmt.Errorf("%w: %s", errNoHandler, cause), responseOf(err))
}

// hasFailed reports whether the event has failed at least so often, in this sidecar or according to its broker.
func (e *event) hasFailed(times int) bool {
	return e.attempts >= times || e.delivery != nil && e.delivery.Failures >= times
}

// suggestsNoHandler reports whether an app without the route would respond with err.
func (e *event) suggestsNoHandler(ctx context.Context, s *subscription.Subscription, err error) bool {
	if errors.Is(err, errRouteNotFound) || errors.Is(err, errNotAllowed) {
		return true
	}
	channel := e.consumer.manager.o.App
	if channel == nil || channel.Protocol().IsHTTP() || !app.Answered(err) {
		return false
	}
	// The Go SDK reports an unknown topic with an error without a code, so only its list of topics can tell.
	code := status.Code(err)
	return code == codes.NotFound || code == codes.Unknown && omitsTopic(ctx, channel, s)
}

// omitsTopic reports whether a gRPC app lists its topics, and that of the subscription is not among them. An empty list
// proves nothing for a Subscription file, which apps need not list.
func omitsTopic(ctx context.Context, channel *app.Channel, s *subscription.Subscription) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	list, err := app.Callback(ctx, channel, runtimev1.AppCallbackClient.ListTopicSubscriptions, &emptypb.Empty{})
	if err != nil {
		return false
	}
	listed := slices.ContainsFunc(list.GetSubscriptions(), func(own *runtimev1.TopicSubscription) bool {
		return own.GetPubsubName() == s.PubsubName && own.GetTopic() == s.Topic
	})
	listsItsTopics := s.Type == subscription.Programmatic || len(list.GetSubscriptions()) > 0
	return listsItsTopics && !listed
}

// holdsUpOthers reports whether later events may wait behind one that fails. None of them could then show that the app has
// the route.
func (c *Consumer) holdsUpOthers(s *subscription.Subscription) bool {
	return s.OrderedBy != nil || c.broker.IsSerial(s.Metadata) || windowOf(c.broker, s) == 1
}

// allowsPost reports whether the web framework of an HTTP app says that it has a route for POST. A success alone would
// prove nothing, because middleware for CORS responds to OPTIONS on every path.
func allowsPost(ctx context.Context, channel *app.Channel, path string) bool {
	if !channel.Protocol().IsHTTP() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	resp, err := channel.Invoke(ctx, app.RouteRequest(http.MethodOptions, path, http.Header{}, nil))
	if err != nil {
		return false
	}
	defer resp.Close()
	hasPath := resp.Status < http.StatusMultipleChoices || resp.Status == http.StatusMethodNotAllowed
	return hasPath && strings.Contains(strings.Join(resp.Header.Values("Allow"), ","), http.MethodPost)
}
