package envelope

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// OriginKey is the metadata key under which a dead letter records, as JSON, in which subscription it failed and why.
const OriginKey = topicapi.DeadLetterOriginKey

const (
	originVersion = 1
	// maxReason is how many characters of an error a dead letter keeps.
	maxReason = 500
)

// Origin records in which subscription an event failed before it became a dead letter, and why. It is stored in the
// dead letter's metadata, under OriginKey. Dapr's dead letters have no origin, nor have those from before origins.
type Origin struct {
	Version  int    `json:"version"`
	AppID    string `json:"appId"`
	Consumer string `json:"consumer"`
	// Subscribed is the subscription's topic or pattern, such as "orders.*". Topic is the topic to which the failed
	// event was published, such as "orders.new".
	Subscribed string `json:"subscribed"`
	Topic      string `json:"topic"`
	Reason     string `json:"reason"`
	// Answer is the start of the response body with which an HTTP app failed the event. JSON encodes the bytes as
	// base64, so even a binary response can be stored in a message header.
	Answer []byte `json:"answer,omitempty"`
	// Attempts is how often the event has failed. It is zero if no attempt was made, and in older dead letters.
	Attempts int `json:"attempts,omitempty"`
	// TraceParent identifies the span of the last failed delivery to the app, even if the publisher had no trace.
	TraceParent string `json:"traceparent,omitempty"`
	// Delivery is the broker's ID of the original message. The CloudEvent id of a raw payload is derived from that ID,
	// so a replayed dead letter gets the id that the app saw the first time.
	Delivery string `json:"delivery,omitempty"`
}

// OriginOf reads from a dead letter's metadata which subscription has failed it, and why. It returns nil if that record
// is missing or has an unknown format.
func OriginOf(metadata map[string]string) *Origin {
	o := new(Origin)
	err := json.Unmarshal([]byte(metadata[OriginKey]), o)
	if err != nil || o.Version != originVersion {
		return nil
	}
	return o
}

// Describe returns where and why a dead letter has failed, in the form that the CLI and the dashboard show.
func (o *Origin) Describe() topicapi.Origin {
	return topicapi.Origin{
		AppID: o.AppID, Topic: o.Topic, Reason: o.Reason, Answer: strings.TrimSpace(strings.ToValidUTF8(string(o.Answer), "\uFFFD")), Attempts: o.Attempts,
	}
}

// FailedBy returns a key for the subscription in which a dead letter has failed, or "" if the metadata names none. A
// deduplicating driver adds the key to the event's ID. Otherwise, if two subscriptions failed the same event and shared
// a dead-letter topic, the broker would drop the second dead letter as a duplicate.
func FailedBy(metadata map[string]string) string {
	if metadata[OriginKey] == "" {
		return ""
	}
	o := OriginOf(metadata)
	if o == nil {
		return ""
	}
	return fmt.Sprintf("%q %q", o.Consumer, o.Subscribed)
}

// AddTo returns a copy of a dead letter's metadata, with o added as JSON under OriginKey. The stored record has the
// current format version, and its Reason is cut to maxReason characters.
func (o *Origin) AddTo(metadata map[string]string) map[string]string {
	stored := *o
	stored.Version = originVersion
	stored.Reason = fmt.Sprintf("%.*s", maxReason, o.Reason)
	text, _ := json.Marshal(stored) // encoding strings, bytes and a number cannot fail
	all := make(map[string]string)
	maps.Copy(all, metadata)
	all[OriginKey] = string(text)
	return all
}
