package modelapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"sync"

	"github.com/tmc/langchaingo/llms"
)

const (
	// maxMemory is the size of all notes in one Memory, in bytes.
	maxMemory = 16 << 20
	// perNote is what a note takes besides its content.
	perNote = 200
)

// Memory keeps notes about the responses of a model that call tools. Models that think want their thoughts
// back with the results of the tools, but the conversation API has no field in which the app could carry them.
//
// A note belongs to the tool calls and to all messages before them, so another conversation never gets it,
// even if a model gives the same IDs twice. Above 16 MiB, the oldest notes are dropped. The zero value is
// empty. It is safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	notes map[string][]byte
	order []string // the oldest first
	size  int
}

// Keep stores a note about the response to the messages, which has these tool calls.
func (m *Memory) Keep(messages []llms.MessageContent, calls []llms.ToolCall, note []byte) {
	if len(note)+perNote > maxMemory {
		return
	}
	before := sha256.New()
	for _, message := range messages {
		addMessage(before, message)
	}
	key := keyOf(before, calls)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.notes == nil {
		m.notes = make(map[string][]byte)
	}
	old, known := m.notes[key]
	if !known {
		m.order = append(m.order, key)
		m.size += perNote
	}
	m.notes[key] = note
	m.size += len(note) - len(old)
	for ; m.size > maxMemory; m.order = m.order[1:] {
		m.size -= len(m.notes[m.order[0]]) + perNote
		delete(m.notes, m.order[0])
	}
}

// Recall returns the note about each message, or nil in its place. Nobody may change a note.
func (m *Memory) Recall(messages []llms.MessageContent) [][]byte {
	notes := make([][]byte, len(messages))
	before := sha256.New()
	for i, message := range messages {
		var calls []llms.ToolCall
		for _, part := range message.Parts {
			if call, ok := part.(llms.ToolCall); ok {
				calls = append(calls, call)
			}
		}
		if len(calls) > 0 {
			key := keyOf(before, calls)
			m.mu.Lock()
			notes[i] = m.notes[key]
			m.mu.Unlock()
		}
		addMessage(before, message)
	}
	return notes
}

func addMessage(to hash.Hash, m llms.MessageContent) {
	_ = json.NewEncoder(to).Encode(m) // it has only strings
}

// keyOf ignores how the arguments are written, because apps decode and encode them.
func keyOf(before hash.Hash, calls []llms.ToolCall) string {
	key := sha256.New()
	key.Write(before.Sum(nil))
	for _, call := range calls {
		var arguments any
		if json.Unmarshal([]byte(cmp.Or(call.FunctionCall.Arguments, "{}")), &arguments) != nil {
			arguments = call.FunctionCall.Arguments
		}
		fmt.Fprintf(key, "%q %q %#v\n", call.ID, call.FunctionCall.Name, arguments) // fmt sorts the keys of maps
	}
	return string(key.Sum(nil))
}
