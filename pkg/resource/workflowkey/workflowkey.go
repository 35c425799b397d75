// Package workflowkey has the key of a workflow instance, such as its tenant. The key is a tag of the event
// ExecutionStarted, so reruns and later executions keep it, also in sidecars that know no keys.
package workflowkey

import (
	"maps"

	"github.com/dapr/durabletask-go/api/protos"
)

const (
	// Tag is the name of the tag.
	Tag = "dapr.io/key"
	// MaxBytes limits a key.
	MaxBytes = 256
	// OrderingTag is the name of the tag with the ordering key. The instances of an app that share one run one at a time.
	OrderingTag = "dapr.io/ordering-key"
)

// Of returns the key in an ExecutionStarted event, or "" if that is nil or has none.
func Of(start *protos.HistoryEvent) string { return In(start.GetExecutionStarted().GetTags()) }

// OrderingOf returns the ordering key in an ExecutionStarted event, or "" if that is nil or has none.
func OrderingOf(start *protos.HistoryEvent) string {
	return start.GetExecutionStarted().GetTags()[OrderingTag]
}

// In returns the key among tags, or "". A tag that is too long, which a record from before keys may have, is no key.
func In(tags map[string]string) string {
	key := tags[Tag]
	if len(key) > MaxBytes {
		return ""
	}
	return key
}

// Set gives an ExecutionStarted event a key, or removes it if key is "". It does not change the event's former map.
func Set(start *protos.HistoryEvent, key string) {
	started := start.GetExecutionStarted()
	if started.GetTags()[Tag] == key {
		return
	}
	tags := map[string]string{}
	maps.Copy(tags, started.GetTags())
	tags[Tag] = key
	if key == "" {
		delete(tags, Tag)
	}
	started.Tags = tags
}
