package testapi

// This file is what the sidecars of "dapr test" know of its mocks. A mocked app, HTTPEndpoint or MCPServer is
// an ordinary server to them, so only bindings, models and recording need a protocol.

// The names that "dapr test" and its sidecars share.
const (
	// MockURLSetting and MockTokenSetting are settings of a binding that "dapr test" has written. The sidecar opens no driver for
	// one with the token. It posts each MockCall to the URL, with the token in MockTokenHeader, and gets a MockResult.
	MockURLSetting   = "url"
	MockTokenSetting = "daprTestMockToken"
	// MockTokenHeader is also the header in which a sidecar sends APP_API_TOKEN.
	MockTokenHeader = "Dapr-Api-Token"

	// TriggerPath is an internal route of a sidecar. It takes an MockEvent, and answers with a MockResult, or with null if its
	// app does not handle the binding.
	TriggerPath = "/mocks/trigger"
	// EndpointsPath is an internal route of a sidecar, which answers with the names of its HTTPEndpoints.
	EndpointsPath = "/endpoints"
)

// MockCall is a call of a mocked output binding.
type MockCall struct {
	Operation string
	Data      []byte
	Metadata  map[string]string
}

// MockEvent is an event of a mocked input binding.
type MockEvent struct {
	Binding  string
	Data     []byte
	Metadata map[string]string
}

// MockResult is the answer of a mock to a MockCall, or that of an app to an MockEvent.
type MockResult struct {
	Data        []byte
	Metadata    map[string]string
	ContentType *string
	// Error is empty after a success.
	Error string
}
