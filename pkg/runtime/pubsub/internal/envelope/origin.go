package envelope

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/hyperdapr/dapr/pkg/topicapi"
)

// OriginKey is the metadata in which a dead letter says where it comes from, as JSON.
const OriginKey = "deadLetterOrigin"

const (
	originVersion = 1
	// maxReason is how many characters of an error a dead letter keeps.
	maxReason = 500
)

// Origin says which subscription has failed a dead letter, and why. The metadata OriginKey stores the origin. The dead
// letters of Dapr and of older sidecars have no origin.
type Origin struct {
	Version  int    `json:"version"`
	AppID    string `json:"appId"`
	Consumer string `json:"consumer"`
	// Subscribed is the topic of the subscription, which can have a wildcard. Topic is that of the event.
	Subscribed string `json:"subscribed"`
	Topic      string `json:"topic"`
	Reason     string `json:"reason"`
	// Answer is the start of an HTTP app's response. JSON encodes the bytes as base64, so any response fits into a
	// header.
	Answer []byte `json:"answer,omitempty"`
	// TraceParent identifies the span of the last attempt, even if the publisher had no trace.
	TraceParent string `json:"traceparent,omitempty"`
	// Delivery is the broker's ID of the message, from which a raw payload gets its id.
	Delivery string `json:"delivery,omitempty"`
}

// OriginOf reads from a dead letter's metadata which subscription has failed it, and why. It returns nil if that record is
// missing or has an unknown format.
func OriginOf(metadata map[string]string) *Origin {
	o := new(Origin)
	err := json.Unmarshal([]byte(metadata[OriginKey]), o)
	if err != nil || o.Version != originVersion {
		return nil
	}
	return o
}

// Describe returns the origin as the CLI and the dashboard show it.
func (o *Origin) Describe() topicapi.Origin {
	return topicapi.Origin{AppID: o.AppID, Topic: o.Topic, Reason: o.Reason, Answer: strings.TrimSpace(strings.ToValidUTF8(string(o.Answer), "\uFFFD"))}
}

// FailedBy returns a text that is the same for the dead letters of one subscription, and "" for other events.
// A broker that drops known events must keep one dead letter for each subscription that has failed the event.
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

// AddTo returns a copy of the metadata with the origin, in the current version and with a reason of limited length.
func (o *Origin) AddTo(metadata map[string]string) map[string]string {
	stored := *o
	stored.Version = originVersion
	stored.Reason = fmt.Sprintf("%.*s", maxReason, o.Reason)
	text, _ := json.Marshal(stored) // strings, bytes and a number cannot fail
	all := make(map[string]string)
	maps.Copy(all, metadata)
	all[OriginKey] = string(text)
	return all
}
