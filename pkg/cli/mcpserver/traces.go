package mcpserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

type tracesInput struct {
	App    string `json:"app,omitempty" jsonschema:"only traces with a span of this app"`
	Errors bool   `json:"errors,omitempty" jsonschema:"only traces with a failed span"`
	Slow   string `json:"slow,omitempty" jsonschema:"only traces with a span of at least this duration, such as 200ms"`
	ID     string `json:"id,omitempty" jsonschema:"trace ID, for its spans"`
	Span   string `json:"span,omitempty" jsonschema:"with id: span ID, for its attributes, such as a model's messages and tokens"`
	paged
}

var traceID = regexp.MustCompile(`^[0-9a-f]{1,32}$`)

func (s *server) addTraces() {
	add(s, reads("traces", "Traces", "Lists recent traces with the span that caused each failure, or shows the spans of one trace, or the attributes of one span."),
		withSource(func(ctx context.Context, c *call, in tracesInput) (response, error) {
			read := listTraces
			if in.ID != "" || in.Span != "" {
				read = readTrace
			}
			a, err := read(ctx, c, in)
			if errors.Is(err, source.ErrNoZipkin) {
				return response{
					title: "This namespace sends no traces to a Zipkin in the cluster.",
					next:  `Use "logs". For traces, set spec.tracing.zipkin.endpointAddress in the apps' Configuration to a Service of Zipkin.`,
				}, nil
			}
			return a, err
		}))
}

func listTraces(ctx context.Context, c *call, in tracesInput) (a response, err error) {
	q := local.TraceQuery{AppID: in.App, Failed: in.Errors, Limit: wanted(in.Skip)}
	if q.Longer, err = schedule.ParseDuration(cmp.Or(in.Slow, "0")); err != nil {
		return a, usage("slow is %q: use a duration such as 200ms", in.Slow)
	}
	found, err := c.Place().Traces(ctx, q)
	if err != nil && !errors.Is(err, local.ErrNoTraces) {
		return a, err
	}
	a = response{title: "The newest traces.", whole: "Give id.", next: `Give id for the spans of a trace, or pass its time to "logs" as at.`}
	list(&a, slices.DeleteFunc(found, func(spans []zipkin.Span) bool { return len(spans) == 0 }), in.Skip, func(spans []zipkin.Span) any {
		nodes, cause := tracetree.Of(spans)
		first := nodes[0]
		end := slices.MaxFunc(nodes, func(a, b *tracetree.Node) int { return a.End.Compare(b.End) }).End
		item := object{"id", first.TraceID, "time", first.Begin, "app", first.Service(), "call", tracetree.Title(first.Span), "took", end.Sub(first.Begin).String(), "spans", len(nodes)}
		if cause != nil {
			item = append(item, "failedApp", cause.Service(), "failedCall", tracetree.Title(cause.Span), "error", cause.Failure())
		}
		return item
	})
	if len(a.items) == 0 {
		a.title, a.about = "No traces match.", c.whyEmpty(ctx, in.App, instances.DefaultTraces)
		a.next = `Spans arrive a few seconds after their request, if the app's Configuration samples them. Call again, leave out the filters, or use "logs".`
	}
	return a, nil
}

// spansOf returns those of a trace. It is an error if there are none.
func (c *call) spansOf(ctx context.Context, id string) ([]zipkin.Span, error) {
	id = strings.ToLower(id)
	if !traceID.MatchString(id) {
		return nil, usage("id must be a trace ID of up to 32 hexadecimal digits")
	}
	spans, err := c.Place().Trace(ctx, id)
	if errors.As(err, new(*source.ForeignTraceError)) {
		return nil, err
	}
	if len(spans) == 0 {
		return nil, errors.Join(errors.New("the trace was not found: spans arrive a few seconds after their request, if they are sampled"), err)
	}
	return spans, nil
}

func readTrace(ctx context.Context, c *call, in tracesInput) (response, error) {
	spans, err := c.spansOf(ctx, in.ID)
	if err != nil {
		return response{}, err
	}
	nodes, cause := tracetree.Of(spans)
	describe := func(n *tracetree.Node) any {
		item := object{"span", n.ID, "depth", n.Depth, "time", n.Begin, "app", n.Service(), "call", tracetree.Title(n.Span), "took", n.End.Sub(n.Begin).String(), "error", n.Failure()}
		if call := tracetree.CallOf(n.Span); call != nil {
			item = append(item, "usage", call.Usage())
		}
		return item
	}
	a := response{
		title: "A trace with " + quantity.Count(len(nodes), "span") + ", each below its caller.", size: 2 * pageSize, whole: "Give span.",
		next: `Give span for its attributes, or pass id to "logs" as trace.`,
	}
	if in.Span == "" {
		if cause != nil {
			a.about = []any{object{"firstFailure", cause.ID, "app", cause.Service(), "call", tracetree.Title(cause.Span), "time", cause.Begin, "error", cause.Failure()}}
		}
		list(&a, nodes, in.Skip, describe)
		return a, nil
	}
	var attributes []any
	for _, n := range nodes { // both sides of a call can have the same ID
		if n.ID != in.Span {
			continue
		}
		attributes = append(attributes, describe(n))
		call := tracetree.CallOf(n.Span)
		if call != nil {
			attributes = append(attributes, messages(call.Read())...)
		}
		for _, name := range slices.Sorted(maps.Keys(n.Tags)) {
			if call == nil || !genai.IsContent(name) {
				attributes = append(attributes, object{"name", name, "value", n.Tags[name]})
			}
		}
		for _, note := range n.Annotations {
			attributes = append(attributes, object{"time", time.UnixMicro(note.Timestamp), "event", note.Value})
		}
	}
	if attributes == nil {
		return a, fmt.Errorf("the trace has no span %q: leave out span to list them", in.Span)
	}
	a.title, a.long, a.whole, a.next = "One span with its attributes.", true, `"dapr trace ID -o json" prints them.`, `Pass its app and time to "logs" as app and at.`
	list(&a, attributes, in.Skip, same)
	return a, nil
}

// messages returns what was said in the call of a model or a tool, in its order.
func messages(content *tracetree.Content) (items []any) {
	if content.Note != "" || len(content.Tools) > 0 {
		items = append(items, object{"note", content.Note, "tools", content.Tools})
	}
	for _, turn := range slices.Concat(content.Earlier, content.Latest, content.Output) {
		for _, part := range turn.Items {
			items = append(items, object{"role", turn.Role, "answer", turn.Answer, "part", part.Label, "text", part.Text(), "finishReason", turn.FinishReason})
		}
	}
	return items
}
