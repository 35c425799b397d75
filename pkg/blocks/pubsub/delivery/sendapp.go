package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// maxResponse is how many bytes of an HTTP app's response the sidecar reads to find each event's status, such as RETRY.
const maxResponse = 16 << 20

// appCaller sends events to the app's port, or to the "dapr run --join" session that the context names.
type appCaller struct {
	app *app.Channel
	log *slog.Logger
	// omittedLog rate-limits the warning about metadata that does not reach the app.
	omittedLog rate.Sometimes
	// onBulkTopicEvent remembers whether a gRPC app implements OnBulkTopicEvent or OnBulkTopicEventAlpha1.
	onBulkTopicEvent *app.Renamed[*runtimev1.TopicEventBulkRequest, runtimev1.TopicEventBulkResponse]
}

func newAppCaller(channel *app.Channel, log *slog.Logger) *appCaller {
	return &appCaller{
		app: channel, log: log, omittedLog: rate.Sometimes{Interval: time.Minute},
		onBulkTopicEvent: app.NewRenamed[*runtimev1.TopicEventBulkRequest, runtimev1.TopicEventBulkResponse](
			runtimev1.AppCallback_OnBulkTopicEvent_FullMethodName, runtimev1.AppCallbackAlpha_OnBulkTopicEventAlpha1_FullMethodName),
	}
}

func (a *appCaller) sendHTTP(ctx context.Context, s *subscription.Subscription, path string, e Arrival) error {
	body, err := a.post(ctx, path, a.header(s, e.CloudEvent), envelope.ContentType, e.Body)
	if err != nil {
		return err
	}
	var response struct{ Status string }
	if len(body) == 0 {
		return nil
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return nil //nolint:nilerr // many apps respond with text such as OK
	}
	return withResponse(statusToError(response.Status), body)
}

// post sends a request to an HTTP app. It returns the body of a successful response, of at most
// maxResponse bytes.
func (a *appCaller) post(ctx context.Context, path string, header http.Header, contentType string, data []byte) ([]byte, error) {
	header["Content-Type"] = []string{contentType}
	resp, err := join.AppOf(ctx, a.app).Invoke(ctx, app.RouteRequest(http.MethodPost, path, header, data))
	if err != nil {
		return nil, classifyCallError(ctx, err)
	}
	defer resp.Close()
	switch {
	case join.LacksRoute(ctx, resp.Status):
		return nil, fmt.Errorf("%w: POST %s responded with %d", join.ErrNoRoute, path, resp.Status)
	case resp.Status == http.StatusNotFound:
		body := readErrorBody(resp)
		return nil, withResponse(fmt.Errorf("%w: POST %s responded with 404", errRouteNotFound, path), body)
	case resp.Status == http.StatusMethodNotAllowed:
		body := readErrorBody(resp)
		return nil, withResponse(errclass.MarkStatus(fmt.Errorf("POST %s responded with %w", path, errNotAllowed), resp.Status), body)
	case resp.Status < 200 || resp.Status > 299:
		body := readErrorBody(resp)
		return nil, withResponse(errclass.MarkStatus(fmt.Errorf("POST %s responded with %d", path, resp.Status), resp.Status), body)
	}
	if resp.Body == nil {
		return resp.Data, nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Reader(), maxResponse))
	if err == nil {
		err = resp.Discard()
	}
	if err != nil {
		return nil, fmt.Errorf("read the app's response: %w", join.Explain(ctx, err))
	}
	return body, nil
}

func (a *appCaller) sendGRPC(ctx context.Context, s *subscription.Subscription, path string, e Arrival) error {
	request := e.Request(s.PubsubName, path)
	request.Topic = e.CallbackTopic()
	response, err := app.Callback(withHeader(ctx, a.header(s, e.CloudEvent)), join.AppOf(ctx, a.app), runtimev1.AppCallbackClient.OnTopicEvent, request)
	if status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%w, or does not implement OnTopicEvent: %w", errNoHandler, join.Explain(ctx, err))
	}
	if sessionLacksTopic(ctx, s, err, response.GetStatus() == runtimev1.TopicEventResponse_DROP) {
		return join.ErrNoRoute
	}
	if err != nil {
		return classifyCallError(ctx, err)
	}
	return statusToError(response.GetStatus().String())
}

// header returns the header of a call for the event, and warns if some of the event's metadata does not fit into the
// header.
func (a *appCaller) header(s *subscription.Subscription, e *envelope.CloudEvent) http.Header {
	h, omitted := e.Header(s.PubsubName, s.Raw, a.app.Protocol())
	if omitted != nil {
		a.omittedLog.Do(func() {
			a.log.Warn(events.OmittedMetadata, "component", s.PubsubName, "topic", e.Topic, "id", e.ID(), "names", fmt.Sprintf("%.200s", strings.Join(omitted, ", ")))
		})
	}
	return h
}

// withHeader returns a context that sends the header to a gRPC app as metadata. Unlike in a service invocation,
// reserved HTTP names such as "date" do not get the prefix "dapr-".
func withHeader(ctx context.Context, h http.Header) context.Context {
	md := make(metadata.MD, len(h)+2)
	for name, values := range h {
		if key := strings.ToLower(name); strings.HasSuffix(key, "-bin") {
			maps.Copy(md, app.ToMetadata(http.Header{name: values}))
		} else {
			md[key] = values
		}
	}
	tracing.FromHeader(h).AddBinary(md)
	return metadata.NewOutgoingContext(ctx, md)
}
