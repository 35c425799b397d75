package delivery

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// This file passes on the reason that a subscriber has given for failing an event.

// responseText returns the start of the response body that is attached to err, or "". A body that was cut ends with an
// ellipsis, by which the masks recognize the first half of a secret.
func responseText(err error) string {
	body := responseOf(err)
	text := strings.TrimSpace(strings.ToValidUTF8(string(body), "\uFFFD"))
	if len(body) == maxKeptResponse {
		return text + "…"
	}
	return text
}

// withReason returns err with the app's response in its text. It is for the diagnostics, which mask what they report.
func withReason(err error) error {
	if text := responseText(err); text != "" {
		return fmt.Errorf("%w: %s", err, text)
	}
	return err
}

// responseToStore returns the response body for a dead letter. It stays as it is, even if binary, unless it has secrets.
func (c *Consumer) responseToStore(err error) []byte {
	text := responseText(err)
	if masked := secrettext.Mask(c.report.Symptoms.Hide(text)); masked != text {
		return []byte(masked)
	}
	return responseOf(err)
}

// failureAttributes returns the attributes of a line of the log about a failed attempt, with err under the key.
func (e *event) failureAttributes(key string, err error) []any {
	c := e.consumer
	attributes := append([]any{key, err}, c.report.ResponseAttribute(responseText(err))...)
	mayBeRedelivery := e.attempts == 1 && c.broker.Redelivery == broker.Uncounted
	if e.attempts > 0 && !mayBeRedelivery {
		attributes = append(attributes, "attempt", e.attempts)
	}
	return attributes
}

// item names the event in the diagnostics. Publishers may omit or repeat the ID of a CloudEvent, so the broker's comes first.
func (e *event) item() string {
	if e.delivery.ID != "" {
		return e.delivery.ID
	}
	return e.ID()
}

// LastFailure returns why this sidecar's last attempt to deliver an event has failed, or nil if that is not known.
// messageID is the broker's ID of the event, and may be empty.
func (c *Consumer) LastFailure(messageID, eventID string) *topicapi.Failure {
	last, found := c.report.Symptoms.LastFailure(c.subject(), cmp.Or(messageID, eventID))
	if !found {
		return nil
	}
	return &topicapi.Failure{Attempts: last.Attempts, Time: last.Last, Reason: last.Error}
}
