package pubsub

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

// origin is the value of OriginKey. The dead letters of Dapr and of older sidecars have none.
type origin struct {
	Version  int    `json:"version"`
	AppID    string `json:"appId"`
	Consumer string `json:"consumer"`
	// Subscribed is the topic of the subscription, which can have a wildcard. Topic is that of the event.
	Subscribed string `json:"subscribed"`
	Topic      string `json:"topic"`
	Reason     string `json:"reason"`
	// Answer is the start of an HTTP app's response. As base64, any bytes fit into a header.
	Answer []byte `json:"answer,omitempty"`
	// TraceParent identifies the span of the last attempt, even if the publisher had no trace.
	TraceParent string `json:"traceparent,omitempty"`
	// Delivery is the broker's ID of the message, from which a raw payload gets its id.
	Delivery string `json:"delivery,omitempty"`
}

// originOf returns nil if the metadata has no origin that this version understands.
func originOf(metadata map[string]string) *origin {
	o := new(origin)
	err := json.Unmarshal([]byte(metadata[OriginKey]), o)
	if err != nil || o.Version != originVersion {
		return nil
	}
	return o
}

func (o *origin) describe() topicapi.Origin {
	return topicapi.Origin{AppID: o.AppID, Topic: o.Topic, Reason: o.Reason, Answer: strings.TrimSpace(strings.ToValidUTF8(string(o.Answer), "\uFFFD"))}
}

// FailedBy returns a text that is the same for the dead letters of one subscription, and "" for other events.
// A broker that drops known events must keep one dead letter for each subscription that has failed the event.
func FailedBy(metadata map[string]string) string {
	if metadata[OriginKey] == "" {
		return ""
	}
	o := originOf(metadata)
	if o == nil {
		return ""
	}
	return fmt.Sprintf("%q %q", o.Consumer, o.Subscribed)
}

// withOrigin returns the metadata for the event's dead letter. Brokers without an Inspector may give metadata a
// meaning, or limit it, so they get only what the event had.
func (e *event) withOrigin(reason error) map[string]string {
	c := e.consumer
	if _, ok := c.broker.PubSub.(Inspector); !ok {
		return e.message.Metadata
	}
	text, _ := json.Marshal(origin{ // it has only strings, bytes and a number
		Version: originVersion, AppID: c.block.o.AppID, Consumer: c.broker.consumerID, Subscribed: c.topic, Topic: e.topic,
		Reason: fmt.Sprintf("%.*s", maxReason, reason), Answer: responseOf(reason), TraceParent: e.lastTraceParent, Delivery: e.delivery.ID,
	})
	metadata := make(map[string]string)
	maps.Copy(metadata, e.message.Metadata)
	metadata[OriginKey] = string(text)
	return metadata
}
