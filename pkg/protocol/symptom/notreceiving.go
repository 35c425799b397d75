package symptom

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
)

// This file is how a sidecar's metadata lists the subscriptions and input bindings that cannot receive events.
// Each is one value of the extended metadata, which exists only while the problem lasts.

// prefix begins the keys. The component and the topic follow.
const prefix = "notReceiving/"

// NotReceivingEntry is a subscription or an input binding that cannot receive events.
type NotReceivingEntry struct {
	Component string `json:"component"`
	// Kind is "configuration store" for one whose subscription gets no changes, and else empty.
	Kind string `json:"kind,omitempty"`
	// Topic is empty for an input binding and a configuration store.
	Topic string `json:"topic,omitempty"`
	// Reason is the last error, without the component's secrets. It can quote a server.
	Reason string `json:"reason"`
	// Since is the time of the first error in a row. A restart of a broker also causes entries, for a few seconds.
	Since time.Time `json:"since"`
}

// String returns what cannot receive, and why.
func (e NotReceivingEntry) String() string {
	if e.Topic == "" {
		return cmp.Or(e.Kind, "binding") + " " + e.Component + ": " + e.Reason
	}
	return "topic " + e.Topic + " of " + e.Component + ": " + e.Reason
}

// AddNotReceiving adds the entry to the metadata.
func AddNotReceiving(res *runtimev1.GetMetadataResponse, e NotReceivingEntry) {
	if res.ExtendedMetadata == nil {
		res.ExtendedMetadata = make(map[string]string)
	}
	value, _ := json.Marshal(e) // strings and a time of this era cannot fail
	res.ExtendedMetadata[prefix+e.Component+"/"+e.Topic] = string(value)
}

// ReadNotReceiving returns the entries of a sidecar's extended metadata, sorted by component and topic.
func ReadNotReceiving(extended map[string]string) (all []NotReceivingEntry) {
	for _, key := range slices.Sorted(maps.Keys(extended)) {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		var e NotReceivingEntry
		if err := json.Unmarshal([]byte(extended[key]), &e); err == nil { // an app can set any key
			all = append(all, e)
		}
	}
	return all
}
