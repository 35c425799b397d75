package tracetree

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// Call is the call of a model or a tool, from a span that follows OpenTelemetry's conventions for generative AI. The span
// can be the sidecar's, or one of the app.
type Call struct {
	// Tool is empty for a model.
	Tool, Model, Provider string
	// Component is the conversation component or the MCPServer. It is empty in a span of the app.
	Component string
	Tokens    Tokens
	// Cached means that the sidecar's cache has responded.
	Cached bool
	// Attempts is 0 unless there were several.
	Attempts int
	// Size is the number of bytes that Read parses.
	Size int

	tags map[string]string
}

// Tokens are what models have reported.
type Tokens struct {
	Known         bool
	Input, Output int
	// Cached is a part of Input, and Reasoning of Output.
	Cached, Reasoning int
}

// String returns the input and the output in a few words.
func (t Tokens) String() string { return fmt.Sprintf("%d tokens in, %d out", t.Input, t.Output) }

// CallOf returns nil for any other span.
func CallOf(s zipkin.Span) *Call {
	if s.Tags[genai.Operation] == "" {
		return nil
	}
	c := &Call{
		Tool: s.Tags[genai.ToolName], Model: cmp.Or(s.Tags[genai.ResponseModel], s.Tags[genai.RequestModel]), Provider: s.Tags[genai.Provider],
		Component: s.Tags[genai.Component], Cached: s.Tags[genai.Cached] == "true", tags: s.Tags,
	}
	c.Attempts = c.number(genai.Attempts)
	c.Tokens = Tokens{
		Known: s.Tags[genai.InputTokens] != "" || s.Tags[genai.OutputTokens] != "",
		Input: c.number(genai.InputTokens), Output: c.number(genai.OutputTokens), Cached: c.number(genai.CachedTokens), Reasoning: c.number(genai.ReasoningTokens),
	}
	for name, value := range s.Tags {
		if genai.IsContent(name) {
			c.Size += len(value)
		}
	}
	return c
}

func (c *Call) number(tag string) int {
	n, _ := strconv.ParseUint(c.tags[tag], 10, 31) // 0 without the tag
	return int(n)
}

// Usage says what the call has cost, or is "".
func (c *Call) Usage() string {
	switch {
	case c.Cached:
		return "cached"
	case c.Tokens.Known:
		return c.Tokens.String()
	}
	return ""
}

// TokensOf adds up the tokens of a trace. An app may report a call that its sidecar reports too, and the sum of several
// for an agent. So the app's own figures count only if no sidecar has any.
func TokensOf(spans []zipkin.Span) Tokens {
	var ofSidecars, ofApps Tokens
	for _, s := range spans {
		c, sum := CallOf(s), &ofSidecars
		if c == nil || s.Tags[genai.Operation] == "invoke_agent" {
			continue
		}
		if c.Component == "" {
			sum = &ofApps
		}
		sum.Known = sum.Known || c.Tokens.Known
		sum.Input += c.Tokens.Input
		sum.Output += c.Tokens.Output
		sum.Cached += c.Tokens.Cached
		sum.Reasoning += c.Tokens.Reasoning
	}
	return cmp.Or(ofSidecars, ofApps)
}
