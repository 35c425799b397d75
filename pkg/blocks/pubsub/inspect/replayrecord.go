package inspect

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

const (
	replayRecordVersion = 1
	// maxSpans limits the stored ranges of replayed dead letters, so that they fit into the 100 KiB of Inspector.SetNote.
	maxSpans = 2000
)

// replayRecord records which dead letters of a subscription were replayed or discarded. The events themselves stay in
// the dead-letter topic, if other apps subscribe to that topic.
type replayRecord struct {
	Version int `json:"version"`
	// Spans are sorted ranges of positions in the dead-letter topic, which neither overlap nor touch. A span excludes
	// its first position: [3, 6] covers 4, 5 and 6. Each event in a span was replayed or discarded, or belongs to
	// another subscription.
	Spans [][2]broker.Position `json:"spans"`
}

func parseReplayRecord(note string) (*replayRecord, error) {
	r := &replayRecord{Version: replayRecordVersion}
	if note == "" {
		return r, nil
	}
	if err := json.Unmarshal([]byte(note), r); err != nil {
		return nil, fmt.Errorf("the record of replayed dead letters is damaged: %w", err)
	}
	if r.Version != replayRecordVersion {
		return nil, fmt.Errorf("the record of replayed dead letters has the version %d: upgrade this sidecar", r.Version)
	}
	return r, nil
}

func (r *replayRecord) note() string {
	text, _ := json.Marshal(r) // encoding a number and positions cannot fail
	return string(text)
}

// spanEnd returns the end of the range of replayed or discarded dead letters that contains p. If no range does, it
// returns p and false.
func (r *replayRecord) spanEnd(p broker.Position) (last broker.Position, ok bool) {
	for _, span := range r.Spans {
		if span[0].Compare(p) < 0 && p.Compare(span[1]) <= 0 {
			return span[1], true
		}
	}
	return p, false
}

// add records a range of positions as replayed, and merges ranges that touch: [0, 3] and [3, 6] become [0, 6]. It fails
// if more than maxSpans ranges result, and the caller must then not store the record.
func (r *replayRecord) add(after, last broker.Position) error {
	all := append(slices.Clone(r.Spans), [2]broker.Position{after, last})
	slices.SortFunc(all, func(a, b [2]broker.Position) int { return a[0].Compare(b[0]) })
	r.Spans = nil
	for _, span := range all {
		n := len(r.Spans) - 1
		switch {
		case n < 0 || r.Spans[n][1].Compare(span[0]) < 0:
			r.Spans = append(r.Spans, span)
		case r.Spans[n][1].Compare(span[1]) < 0:
			r.Spans[n][1] = span[1]
		}
	}
	if len(r.Spans) > maxSpans {
		return fmt.Errorf("more than %d dead letters are left between replayed ones: replay or discard the oldest first", maxSpans)
	}
	return nil
}
