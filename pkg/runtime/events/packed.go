package events

import (
	"fmt"
	"net/url"
	"slices"
)

const (
	// TopicKey is the metadata that names the topic to which an event was published, as Dapr's driver for NATS sets it.
	TopicKey = "Topic"
	// PackedHeader is the one header of a broker's message that has the publisher's metadata. So no entry can pass for a
	// header that controls the broker or the sidecar. The name has the version of the format.
	PackedHeader = "dapr-metadata-v1"
	// maxPacked is the size limit of that header, in bytes. NATS allows 64 KiB for it, the trace context and a dead
	// letter's origin together.
	maxPacked = 16 << 10
)

// PackMetadata returns the value of PackedHeader, which is encoded like a URL's query. It leaves out the entries that the driver
// carries in another way. The value is empty if no entry remains, and after an error, which states the size limit.
func PackMetadata(metadata map[string]string, except ...string) (string, error) {
	values := make(url.Values, len(metadata))
	for name, value := range metadata {
		if !slices.Contains(except, name) {
			values.Set(name, value)
		}
	}
	packed := values.Encode()
	if len(packed) > maxPacked {
		return "", fmt.Errorf("the metadata has %d bytes when percent-encoded, and the limit is %d: put large values into the event's data", len(packed), maxPacked)
	}
	return packed, nil
}

// UnpackMetadata returns the metadata in a value of PackedHeader. The result is never nil. Invalid entries, which no sidecar
// writes, are left out.
func UnpackMetadata(packed string) map[string]string {
	values, _ := url.ParseQuery(packed)
	metadata := make(map[string]string, len(values))
	for name := range values {
		metadata[name] = values.Get(name)
	}
	return metadata
}
