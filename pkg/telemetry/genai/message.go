package genai

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Message is an element of InputMessages or OutputMessages.
type Message struct {
	// Role is "system", "user", "assistant" or "tool".
	Role  string `json:"role"`
	Parts []Part `json:"parts"`
	// FinishReason is only in OutputMessages.
	FinishReason string `json:"finish_reason,omitempty"`
}

// The types of parts.
const (
	TextPart         = "text"
	ToolCallPart     = "tool_call"
	ToolResponsePart = "tool_call_response"
)

// Part is a text, a tool call or a tool's response.
type Part struct {
	Type    string `json:"type"`
	Content string `json:"content,omitempty"`
	// ID identifies the tool call, and Name the tool.
	ID        string          `json:"id,omitempty"`
	Name      string          `json:"name,omitempty"`
	Arguments json.RawMessage `json:"arguments,omitempty"`
	Response  json.RawMessage `json:"response,omitempty"`
}

// Tool is an element of ToolDefinitions.
type Tool struct {
	Type        string `json:"type"`
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	Parameters  any    `json:"parameters,omitempty"`
}

// cutMark ends a text whose rest is missing.
const cutMark = "…[truncated]"

// shortestText is the size in bytes below which a text is not cut, because it would say nothing.
const shortestText = 64

// EncodeMessages returns a JSON list of at most limit bytes, or "" if not even the last message fits. If the messages
// are larger, it cuts the long ones, and omits the earliest.
func EncodeMessages(messages []Message, limit int) (list string, omitted int) {
	kept := latest(messages, limit, func(m Message, room int) []byte { return m.within(room, room) })
	if len(kept) < len(messages) {
		// One long message, such as a document, must leave room for those before it.
		share := limit / min(len(messages), 2)
		kept = latest(messages, limit, func(m Message, room int) []byte {
			encoded := m.within(min(room, share), shortestText)
			if encoded == nil { // it has too many parts for its share
				encoded = m.within(room, shortestText)
			}
			share = limit / 4
			return encoded
		})
	}
	if len(kept) == 0 {
		return "", len(messages)
	}
	return "[" + string(bytes.Join(kept, []byte(","))) + "]", len(messages) - len(kept)
}

// latest encodes messages from the last one backwards, until one has no room. It returns them in their order.
func latest(messages []Message, limit int, fit func(m Message, room int) []byte) (kept [][]byte) {
	room := limit - len("[]")
	for _, m := range slices.Backward(messages) {
		encoded := fit(m, room)
		if encoded == nil {
			break
		}
		kept = append(kept, encoded)
		room -= len(encoded) + len(",")
	}
	slices.Reverse(kept)
	return kept
}

// within returns the message as JSON of at most room bytes, or nil. It cuts texts, but not below shortest bytes.
func (m Message) within(room, shortest int) []byte {
	for most := room; most >= max(shortest, 1); most = most * 3 / 4 {
		short := m
		short.Parts = make([]Part, len(m.Parts))
		size := 0
		for i, p := range m.Parts {
			p.Content, p.Arguments, p.Response = printable.CutBytes(p.Content, most, cutMark), cutValue(p.Arguments, most), cutValue(p.Response, most)
			short.Parts[i] = p
			size += len(p.Type) + len(p.Content) + len(p.Arguments) + len(p.Response)
		}
		if size > room {
			continue
		}
		if encoded := encode(short); len(encoded) <= room {
			return encoded
		}
	}
	return nil
}

// EncodeTools returns a JSON list of at most limit bytes. If the tools are larger, it has only their names. If those
// are too, it is "".
func EncodeTools(tools []Tool, limit int) string {
	list := encode(tools)
	if len(list) > limit {
		names := make([]Tool, len(tools))
		for i, t := range tools {
			names[i] = Tool{Type: t.Type, Name: t.Name}
		}
		list = encode(names)
	}
	if len(list) > limit {
		return ""
	}
	return string(list)
}

// EncodeValue returns Value(text) with at most limit bytes. A larger value becomes a JSON string with its beginning.
// The result is "" if the limit is too small for that.
func EncodeValue(text string, limit int) string {
	value := Value(text)
	for most := limit; len(value) > limit; most = most * 3 / 4 {
		if most < shortestText {
			return ""
		}
		value = String(printable.CutBytes(text, most, cutMark))
	}
	return string(value)
}

// Value returns a text that should be JSON, such as the arguments of a tool call. If it is not, it becomes a JSON string.
func Value(text string) json.RawMessage {
	if value := []byte(strings.ToValidUTF8(text, "\uFFFD")); json.Valid(value) {
		return value
	}
	return String(text)
}

// String returns a text as a JSON string.
func String(text string) json.RawMessage { return encode(text) }

// cutValue makes a value of more than most bytes a JSON string with its beginning.
func cutValue(value json.RawMessage, most int) json.RawMessage {
	if len(value) <= most {
		return value
	}
	return String(printable.CutBytes(Plain(value), most, cutMark))
}

// Plain returns the text of a JSON string, and any other value as it is.
func Plain(value json.RawMessage) string {
	var text string
	if !bytes.HasPrefix(value, []byte(`"`)) || json.Unmarshal(value, &text) != nil {
		return string(value)
	}
	return text
}

// encode does not escape HTML, so that a search finds "<EMAIL_ADDRESS>". It returns nil for a number that JSON does not have.
func encode(value any) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if encoder.Encode(value) != nil {
		return nil
	}
	return bytes.TrimSpace(out.Bytes())
}
