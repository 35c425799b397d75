package pubsub

import (
	"encoding/json"
	"fmt"
	"slices"
)

const (
	settledVersion = 1
	// maxSpans keeps the record within the size of a note.
	maxSpans = 2000
)

// settled records which dead letters of a subscription were replayed or discarded. They stay in their topic,
// because other apps may subscribe to it.
type settled struct {
	Version int `json:"version"`
	// Spans are sorted and do not touch. Each has the positions after its first one, up to its second one. All
	// events there are settled, or belong to other subscriptions.
	Spans [][2]Position `json:"spans"`
}

func parseSettled(note string) (*settled, error) {
	s := &settled{Version: settledVersion}
	if note == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(note), s); err != nil {
		return nil, fmt.Errorf("the record of replayed dead letters is damaged: %w", err)
	}
	if s.Version != settledVersion {
		return nil, fmt.Errorf("the record of replayed dead letters has the version %d: upgrade this sidecar", s.Version)
	}
	return s, nil
}

func (s *settled) note() string {
	text, _ := json.Marshal(s) // positions cannot fail
	return string(text)
}

// end returns the last position of the span that has p.
func (s *settled) end(p Position) (last Position, ok bool) {
	for _, span := range s.Spans {
		if span[0].Compare(p) < 0 && p.Compare(span[1]) <= 0 {
			return span[1], true
		}
	}
	return p, false
}

// add adds the positions after one up to the last. After an error, the record must not be stored.
func (s *settled) add(after, last Position) error {
	all := append(slices.Clone(s.Spans), [2]Position{after, last})
	slices.SortFunc(all, func(a, b [2]Position) int { return a[0].Compare(b[0]) })
	s.Spans = nil
	for _, span := range all {
		switch n := len(s.Spans) - 1; {
		case n < 0 || s.Spans[n][1].Compare(span[0]) < 0:
			s.Spans = append(s.Spans, span)
		case s.Spans[n][1].Compare(span[1]) < 0:
			s.Spans[n][1] = span[1]
		}
	}
	if len(s.Spans) > maxSpans {
		return fmt.Errorf("more than %d dead letters are left between replayed ones: replay or discard the oldest first", maxSpans)
	}
	return nil
}
