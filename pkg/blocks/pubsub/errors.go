package pubsub

import (
	"errors"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delayed"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The error codes of the API.
const (
	codeNotFound      = "ERR_PUBSUB_NOT_FOUND"
	codeNotConfigured = "ERR_PUBSUB_NOT_CONFIGURED"
	codeNoName        = "ERR_PUBSUB_EMPTY"
	codeNoTopic       = "ERR_TOPIC_NAME_EMPTY"
	codeTopic         = "ERR_TOPIC_NAME_INVALID"
	codeMetadata      = "ERR_PUBSUB_REQUEST_METADATA"
	codeCloudEvent    = "ERR_PUBSUB_CLOUD_EVENTS_SER"
	codeEvents        = "ERR_PUBSUB_EVENTS_SER"
	codeMalformed     = "ERR_MALFORMED_REQUEST"
	codePublish       = "ERR_PUBSUB_PUBLISH_MESSAGE"
	codeDelay         = "ERR_PUBSUB_DELAY"
)

// Clients compare the messages and details of these errors with those of Dapr. Do not
// change them.

func errNotFound(name string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusNotFound, codes.InvalidArgument,
		"pubsub %s is not found", name).WithReason("DAPR_PUBSUB_NOT_FOUND", map[string]string{})
}

func errNotReady(name string, reason error) *apierror.Error {
	return broker.WithDetails(name, "DAPR_PUBSUB_NOT_CONFIGURED", nil, apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"pubsub %s is not ready: %w", name, reason))
}

func errNoName() *apierror.Error {
	return broker.WithDetails("", "DAPR_PUBSUB_NAME_EMPTY", nil, apierror.New(codeNoName, http.StatusNotFound, codes.InvalidArgument, "pubsub name is empty"))
}

func errNoTopic(pubsub string) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_TOPIC_NAME_EMPTY", nil, apierror.New(codeNoTopic, http.StatusNotFound, codes.InvalidArgument,
		"topic is empty in pubsub %s", pubsub))
}

func errTopic(pubsub, topic string, rule error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_TOPIC_NAME_INVALID", nil, apierror.New(codeTopic, http.StatusBadRequest, codes.InvalidArgument,
		"topic %.100q is not possible in pubsub %s: %w", topic, pubsub, rule))
}

func errMetadata(pubsub, rawPayload string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_METADATA_DESERIALIZATION", map[string]string{"rawPayload": rawPayload, "error": broker.Truncated(err)},
		apierror.New(codeMetadata, http.StatusBadRequest, codes.InvalidArgument, "failed deserializing metadata. Error: %w", err))
}

func errMetadataLimit(pubsub string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_METADATA_DESERIALIZATION", map[string]string{"error": broker.Truncated(err)},
		apierror.New(codeMetadata, http.StatusBadRequest, codes.InvalidArgument, "pubsub %s cannot carry the event: %w", pubsub, err))
}

func errCloudEvent(pubsub, appID string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_CLOUD_EVENT_CREATION", map[string]string{"appID": appID, "error": broker.Truncated(err)},
		apierror.New(codeCloudEvent, http.StatusInternalServerError, codes.InvalidArgument, "cannot create cloudevent"))
}

func errTooDeep(pubsub string) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_CLOUD_EVENT_CREATION", nil, apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"the JSON is nested too deeply: a CloudEvent has at most %d levels; flatten the data, or publish it as text/plain", envelope.MaxDepth))
}

func errPublish(pubsub, topic string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_PUBLISH_MESSAGE", map[string]string{"topic": topic, "error": broker.Truncated(err)},
		apierror.New(codePublish, http.StatusInternalServerError, codes.Internal,
			"error when publish to topic %s in pubsub %s: %w", topic, pubsub, err))
}

// errInvalidDelay marks the errors of errDelayMetadata, so that a bulk request can fail only the entry with the invalid
// delay.
var errInvalidDelay = errors.New("invalid metadata")

func errDelayMetadata(pubsub string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_METADATA_DESERIALIZATION", map[string]string{"error": broker.Truncated(err)},
		apierror.New(codeMetadata, http.StatusBadRequest, codes.InvalidArgument, "%w: %s", errInvalidDelay, err.Error()))
}

var (
	errEntryID   = errors.New("entryId is duplicated or not present for entry")
	errEntryType = errors.New("mismatch between contentType and event")
)

func errEntries(pubsub, topic, appID string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_MARSHAL_EVENTS", map[string]string{"appID": appID, "topic": topic, "error": broker.Truncated(err)},
		apierror.New(codeEvents, http.StatusBadRequest, codes.InvalidArgument,
			"error marshaling events to bytes for topic %s pubsub %s. error: %w", topic, pubsub, err))
}

func errEnvelope(pubsub, topic, appID string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_MARSHAL_ENVELOPE", map[string]string{"appID": appID, "topic": topic, "error": broker.Truncated(err)},
		apierror.New(codeEvents, http.StatusBadRequest, codes.InvalidArgument,
			"error when marshalling cloud event envelope for topic %s pubsub %s: error: %w", topic, pubsub, err))
}

func errList(pubsub, topic, appID string, err error) *apierror.Error {
	return broker.WithDetails(pubsub, "DAPR_PUBSUB_UNMARSHAL_EVENTS", map[string]string{"appID": appID, "topic": topic, "error": broker.Truncated(err)},
		apierror.New(codeEvents, http.StatusBadRequest, codes.InvalidArgument,
			"error when unmarshaling the request for topic %s pubsub %s: %w", topic, pubsub, err))
}

// errDelay turns the gRPC status of a failure to store or cancel a delayed event into an error of the API.
func errDelay(l *delayed.Request, err error) *apierror.Error {
	s := status.Convert(err)
	code, httpStatus := s.Code(), http.StatusInternalServerError
	switch code {
	case codes.InvalidArgument, codes.ResourceExhausted, codes.Unavailable:
		httpStatus = apierror.HTTPStatus(code)
	case codes.FailedPrecondition:
	default:
		code = codes.Internal
	}
	verb := "delay the event"
	if l.Cancel {
		verb = "cancel the delayed event"
	}
	return broker.WithDetails(l.PubSub, "DAPR_PUBSUB_DELAY", nil, apierror.New(codeDelay, httpStatus, code,
		"cannot %s for topic %.200s in pubsub %s: %s", verb, l.Topic, l.PubSub, s.Message()))
}
