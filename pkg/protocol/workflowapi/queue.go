package workflowapi

import "fmt"

// The kinds of queues.
const (
	QueueOfLimit       = "maxRunning"
	QueueOfOrderingKey = "orderingKey"
)

// QueuePlace says where an instance waits before its first turn.
type QueuePlace struct {
	// Kind is QueueOfLimit or QueueOfOrderingKey.
	Kind string `json:"kind"`
	// Position counts from 1 to Waiting. Under maxRunning, both count only the instances with the same key, because keys
	// take turns. Both are 0 if the place is not known.
	Position int `json:"position,omitempty"`
	Waiting  int `json:"waiting,omitempty"`
	// AtMost says that Position is an upper bound, because instances have left the middle of the queue.
	AtMost bool `json:"atMost,omitempty"`
}

// Place returns a text such as "place 2 of 7", or "" if the place is not known.
func (p QueuePlace) Place() string {
	switch {
	case p.Position == 0:
		return ""
	case p.AtMost:
		return fmt.Sprintf("at most place %d of %d", p.Position, p.Waiting)
	}
	return fmt.Sprintf("place %d of %d", p.Position, p.Waiting)
}

// QueueText describes Queue for people, as in "maxRunning, place 2 of 7". The text is empty if the instance is not queued.
func (i Instance) QueueText() string {
	if i.Queue == nil {
		return ""
	}
	text := i.Queue.Kind
	if text == QueueOfOrderingKey {
		text = "ordering key " + i.OrderingKey
	}
	if place := i.Queue.Place(); place != "" {
		text += ", " + place
	}
	return text
}

// Holder is an instance that has a slot of a queue.
type Holder struct {
	ID string `json:"instanceID"`
	// Status is one of Statuses, or "" if the instance cannot be read.
	Status string `json:"runtimeStatus,omitempty"`
}
