package tracetree

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// latestShown is the number of input messages that are not Earlier.
	latestShown = 4
	// maskedAhead is the number of characters after the end of a brief text that are searched for credentials too.
	maskedAhead = 200
)

// Content is what was said in a call. What looks like a credential is masked, but the texts can have control characters.
type Content struct {
	// Tools are the names of the tools that the model could call.
	Tools []string
	// Earlier and Latest are the input, or a tool's arguments. Output is the response.
	Earlier, Latest, Output []Turn
	// Note says what is missing and why, or is "".
	Note string
}

// Turn is a message, or the arguments or the result of a tool.
type Turn struct {
	Role, FinishReason string
	Items              []Item
	// Answer is true in Output.
	Answer bool
}

// Item is a part of a message.
type Item struct {
	// Label is empty for a plain text.
	Label string
	// Data means that the text is usually JSON.
	Data bool

	text string
}

// Text returns the whole text. Masking it takes longer than all parsing, so that waits until it is shown.
func (i Item) Text() string { return secrettext.Mask(i.text) }

// Read parses the content of the call.
func (c *Call) Read() *Content {
	content := &Content{Note: c.note()}
	var tools []genai.Tool
	_ = json.Unmarshal([]byte(c.tags[genai.ToolDefinitions]), &tools) // the list stays empty
	for _, t := range tools {
		content.Tools = append(content.Tools, t.Name)
	}
	input := slices.Concat(instructions(c.tags[genai.SystemInstructions]), turns("input", c.tags[genai.InputMessages]), data("arguments", c.tags[genai.ToolArguments]))
	earlier := max(len(input)-latestShown, 0)
	content.Earlier, content.Latest = input[:earlier], input[earlier:]
	content.Output = slices.Concat(turns("output", c.tags[genai.OutputMessages]), data("result", c.tags[genai.ToolResult]))
	for i := range content.Output {
		content.Output[i].Answer = true
	}
	return content
}

func (c *Call) note() string {
	switch omitted := c.number(genai.OmittedMessages); {
	case c.tags[genai.OmittedContent] != "":
		return "The trace is too large, so only its latest calls come with their content."
	case omitted > 0:
		return "The conversation is too long for a span, which omits the first " + quantity.Count(omitted, "message") + "."
	case c.Size == 0 && c.Component != "":
		return "The content was not recorded, which is the default for exported traces and in a cluster. Set spec.tracing.recordMessages to true in the Configuration."
	}
	return ""
}

// turns shows a list that it cannot parse as it is, under the given role. A collector may have cut it.
func turns(role, list string) (all []Turn) {
	var messages []genai.Message
	if json.Unmarshal([]byte(list), &messages) != nil {
		return data(role, list)
	}
	for _, m := range messages {
		all = append(all, Turn{Role: m.Role, FinishReason: m.FinishReason, Items: items(m.Parts)})
	}
	return all
}

func instructions(list string) []Turn {
	var parts []genai.Part
	if json.Unmarshal([]byte(list), &parts) != nil {
		return data("system", list)
	}
	return []Turn{{Role: "system", Items: items(parts)}}
}

func data(role, value string) []Turn {
	if value == "" {
		return nil
	}
	return []Turn{{Role: role, Items: []Item{{text: genai.Plain([]byte(value)), Data: true}}}}
}

func items(parts []genai.Part) []Item {
	all := make([]Item, len(parts))
	for i, p := range parts {
		switch p.Type {
		case genai.TextPart:
			all[i] = Item{text: p.Content}
		case genai.ToolCallPart:
			all[i] = Item{Label: "Calls " + p.Name, text: cmp.Or(genai.Plain(p.Arguments), "{}"), Data: true}
		case genai.ToolResponsePart:
			all[i] = Item{Label: "Result of " + cmp.Or(p.Name, p.ID, "a tool"), text: genai.Plain(p.Response), Data: true}
		default: // such as reasoning or an image
			all[i] = Item{Label: p.Type, text: p.Content}
		}
	}
	return all
}

// Brief returns the role and the first characters of the turn.
func (t Turn) Brief(characters int) string {
	words := []string{t.Role + ":"}
	for _, item := range t.Items {
		words = append(words, strings.TrimSpace(item.Label+" "+item.text))
	}
	// Some credentials are recognized by what follows them, so Mask sees more than is shown.
	start := printable.Cut(strings.Join(words, " "), characters+maskedAhead, "…")
	return printable.Cut(secrettext.Mask(start), characters, "…")
}
