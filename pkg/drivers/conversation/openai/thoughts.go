package openai

import (
	"encoding/json"
	"slices"
)

// thoughts are what a model wants back with the results of its tool calls.
type thoughts struct {
	Reasoning string   `json:",omitempty"`
	Extra     []string // for each call
}

// newThoughts returns the note for a modelapi.Memory, or nil if a response has no thoughts.
func newThoughts(reasoning string, calls []toolCall) []byte {
	if reasoning == "" && !slices.ContainsFunc(calls, func(c toolCall) bool { return c.Extra != nil }) {
		return nil
	}
	t := thoughts{Reasoning: reasoning}
	for _, call := range calls {
		t.Extra = append(t.Extra, string(call.Extra))
	}
	note, _ := json.Marshal(t) // it has only strings
	return note
}

// withThoughts adds the thoughts in a note, which may be nil, to the message that it is about.
func withThoughts(m message, note []byte) message {
	var t thoughts
	if json.Unmarshal(note, &t) != nil {
		return m
	}
	if t.Reasoning != "" {
		m.Reasoning = &t.Reasoning
	}
	for i, extra := range t.Extra {
		m.ToolCalls[i].Extra = json.RawMessage(extra)
	}
	return m
}
