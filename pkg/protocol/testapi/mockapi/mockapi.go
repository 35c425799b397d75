// Package mockapi is what the sidecars of "dapr test" know of its mocks. A mocked app, HTTPEndpoint or MCPServer is
// an ordinary server to them, so only bindings, models and recording need a protocol.
package mockapi

// The names that "dapr test" and its sidecars share.
const (
	// URLSetting and TokenSetting are settings of a binding that "dapr test" has written. The sidecar opens no driver for
	// one with the token. It posts each Call to the URL, with the token in TokenHeader, and gets a Result.
	URLSetting   = "url"
	TokenSetting = "daprTestMockToken"
	// TokenHeader is also the header in which a sidecar sends APP_API_TOKEN.
	TokenHeader = "Dapr-Api-Token"

	// TriggerPath is an internal route of a sidecar. It takes an Event, and answers with a Result, or with null if its
	// app does not handle the binding.
	TriggerPath = "/mocks/trigger"
	// EndpointsPath is an internal route of a sidecar, which answers with the names of its HTTPEndpoints.
	EndpointsPath = "/endpoints"
)

// Call is a call of a mocked output binding.
type Call struct {
	Operation string
	Data      []byte
	Metadata  map[string]string
}

// Event is an event of a mocked input binding.
type Event struct {
	Binding  string
	Data     []byte
	Metadata map[string]string
}

// Result is the answer of a mock to a Call, or that of an app to an Event.
type Result struct {
	Data        []byte
	Metadata    map[string]string
	ContentType *string
	// Error is empty after a success.
	Error string
}
