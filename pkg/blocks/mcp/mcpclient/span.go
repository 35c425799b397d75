package mcpclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// Span is the span of one tool call with all its attempts, by OpenTelemetry's conventions for MCP.
type Span struct {
	span trace.Span
	// contentLimit is 0 if arguments and results are not recorded.
	contentLimit int
}

// StartSpan starts the span of a call. Pass the returned context to Call, so that the server's spans become its children.
func StartSpan(ctx context.Context, t *tracing.Tracer, server string, e resource.MCPEndpoint, tool, id string) (context.Context, Span) {
	const method = "tools/call"
	attributes := []attribute.KeyValue{attribute.String("network.transport", "pipe")}
	if h, _ := e.HTTP(); h != nil {
		attributes = append(genai.ServerAttributes(h.URL), attribute.String("network.transport", "tcp"), attribute.String("network.protocol.name", "http"))
	}
	attributes = append(attributes,
		attribute.String("mcp.method.name", method), attribute.String(genai.Operation, genai.ExecuteTool), attribute.String(genai.ToolName, tool),
		attribute.String("gen_ai.tool.call.id", id), attribute.String(genai.Component, server))
	ctx, span, limit := t.StartGenAI(ctx, method+" "+tool, attributes...)
	return ctx, Span{span, limit}
}

// End ends the span with what Call has returned. c is nil if there was no connection.
func (s Span) End(c *Client, arguments, result json.RawMessage, err error) {
	if !s.span.IsRecording() {
		return
	}
	var secrets *secrettext.Hider
	if c != nil {
		session := c.latest.Load()
		secrets = session.secrets
		s.span.SetAttributes(attribute.String("mcp.protocol.version", fmt.Sprintf("%.100s", session.sdk.InitializeResult().ProtocolVersion)))
	}
	s.record(genai.ToolArguments, arguments, secrets)
	var outcome struct {
		IsError bool
		Content []struct{ Text string }
	}
	_ = json.Unmarshal(result, &outcome) // a field of another type leaves the others intact
	switch {
	case err != nil:
		s.span.SetAttributes(attribute.String(genai.ErrorType, errorType(err)))
	case outcome.IsError:
		s.span.SetAttributes(attribute.String(genai.ErrorType, genai.ToolError))
		var text strings.Builder
		if s.contentLimit > 0 { // the text is a result, and often quotes the arguments
			for _, part := range outcome.Content {
				text.WriteString(part.Text + "\n")
			}
		}
		err = errors.New(cmp.Or(secrets.Text(strings.TrimSpace(text.String())), genai.ToolFailed))
	default:
		s.record(genai.ToolResult, result, secrets)
	}
	tracing.End(s.span, err)
}

func (s Span) record(name string, value json.RawMessage, secrets *secrettext.Hider) {
	if s.contentLimit == 0 {
		return
	}
	if text := genai.EncodeValue(secrets.Text(string(value)), s.contentLimit); text != "" {
		s.span.SetAttributes(attribute.String(name, text))
	}
}

func errorType(err error) string {
	if refusal, ok := errors.AsType[*rpcError](err); ok {
		return strconv.FormatInt(refusal.code, 10)
	}
	if refusal, ok := errors.AsType[*statusError](err); ok {
		return strconv.Itoa(refusal.code)
	}
	if _, ok := errors.AsType[timeoutError](err); ok {
		return "timeout"
	}
	return genai.OtherError
}
