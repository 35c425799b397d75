// Package localbroker has the names by which a component refers to the message broker that "dapr run" starts.
package localbroker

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
)
