// Package localbroker has the names by which a component refers to the message broker that "dapr run" starts.
package localbroker

import "github.com/hyperdapr/dapr/pkg/protocol/topicapi"

const (
	// URL is the natsURL that means this broker.
	URL = "local://broker"
	// URLVariable is the environment variable of the sidecar with the broker's real address.
	URLVariable = "LOCAL_BROKER_URL"
	// KeyVariable is the environment variable of the sidecar with the key for the broker.
	KeyVariable = "LOCAL_BROKER_KEY"
	// ServerName is the name by which a client knows that it is connected to this broker.
	ServerName = "dapr"
	// FailureSubject is where the broker says why it has not stored the messages that it has left unanswered. Its
	// prefix keeps it from being a topic.
	FailureSubject = "_INBOX.dapr.failure"
	// RoomSubject takes a request with the name of a topic. The broker deletes handled events if it is short of space,
	// and responds with a Room as JSON.
	RoomSubject = "_INBOX.dapr.room"
	// ReleaseSubject takes a request with the sequence numbers of dead letters that are done, separated by spaces. The
	// broker deletes each unless its topic has a subscriber, and responds with nothing, or with an error.
	ReleaseSubject = "_INBOX.dapr.release"
)

// Room is the response on RoomSubject.
type Room struct {
	// Available says that the topic may take more events.
	Available bool `json:"available"`
	// Largest is the topic that holds the most space. It is zero if there is none, or if the broker has not looked yet.
	Largest topicapi.Holder `json:"largest,omitzero"`
}
