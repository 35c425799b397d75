// Package lifecycle publishes the events that say that a workflow instance has started, has stalled or has ended. The
// engine decides when an event is due, and keeps it until Publisher has taken it.
package lifecycle

import (
	"encoding/json"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// maxSize is the limit in bytes for a CloudEvent with payloads. The strictest brokers take 256 KiB with headers, and
// drivers have no common error for a larger message, which would be retried forever.
const maxSize = 240 << 10

// Event is a step in the life of an instance.
type Event struct {
	// ID is the same for each repetition of the event.
	ID string
	// Type is one of workflowapi.LifecycleTypes.
	Type                    string
	Time                    time.Time
	TraceParent, TraceState string
	Data                    Data
	// Payloads are published only if the Configuration asks for them.
	Payloads Payloads
}

// Data is the data of the CloudEvent.
type Data struct {
	AppID            string `json:"appId"`
	InstanceID       string `json:"instanceId"`
	WorkflowName     string `json:"workflowName"`
	ExecutionID      string `json:"executionId,omitempty"`
	Key              string `json:"key,omitempty"`
	ParentAppID      string `json:"parentAppId,omitempty"`
	ParentInstanceID string `json:"parentInstanceId,omitempty"`
	// ErrorType classifies a failure, and Reason says why an instance has stalled.
	ErrorType string `json:"errorType,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// Payloads are the parts of an event that can hold the user's data.
type Payloads struct {
	Input        Payload `json:"input,omitempty"`
	Output       Payload `json:"output,omitempty"`
	CustomStatus Payload `json:"customStatus,omitempty"`
	// Message is the error message of a failure, or the description of a stall.
	Message string `json:"message,omitempty"`
}

// Payload is the text of an input or output.
type Payload string

// MarshalJSON returns the text unchanged if it is JSON, and otherwise as a string.
func (p Payload) MarshalJSON() ([]byte, error) {
	// An event nests the payload, which counts towards the decoder's limit.
	if json.Valid([]byte("[[["+p+"]]]")) && json.Valid([]byte(p)) {
		return []byte(p), nil
	}
	return json.Marshal(string(p))
}

// cloudEvent returns the JSON of the CloudEvent. If that is too large, a mark replaces the payloads.
func (e Event) cloudEvent(withPayloads bool) ([]byte, error) {
	data := struct {
		// Status repeats the type, because some SDKs give a handler only the data.
		Status string `json:"status"`
		Data
		Payloads
		PayloadsOmitted bool `json:"payloadsOmitted,omitempty"`
	}{Status: e.Type, Data: e.Data}
	fields := map[string]any{
		"specversion": "1.0", "id": e.ID, "source": e.Data.AppID, "type": workflowapi.LifecyclePrefix + e.Type, "subject": e.Data.InstanceID,
		"time": e.Time.UTC().Format(time.RFC3339Nano), "datacontenttype": "application/json", "data": &data,
	}
	if e.TraceParent != "" {
		fields["traceid"] = e.TraceParent
		fields["traceparent"] = e.TraceParent
		fields["tracestate"] = e.TraceState
	}
	if withPayloads {
		data.Payloads = e.Payloads
		if body, err := json.Marshal(fields); err != nil || len(body) <= maxSize {
			return body, err
		}
		data.Payloads = Payloads{}
		data.PayloadsOmitted = true
	}
	return json.Marshal(fields)
}
