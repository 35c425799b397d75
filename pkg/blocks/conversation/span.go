package conversation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/conversation"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// providers has the types of components whose provider has another name in OpenTelemetry's conventions.
var providers = map[string]string{"googleai": "gcp.gemini", "mistral": "mistral_ai"}

// about is what spans and metrics say about a component.
type about struct {
	component string
	// model is empty if the component uses the default of its driver.
	model      string
	attributes []attribute.KeyValue
	secrets    *secrettext.Hider
}

func describe(spec component.Spec) about {
	a := about{component: spec.Name, secrets: spec.Hider()}
	setting := func(name string) string {
		value, _ := spec.Property(name)
		if a.secrets.Text(value) != value {
			return ""
		}
		return value
	}
	provider := strings.TrimPrefix(strings.ToLower(spec.Type), "conversation.")
	if strings.EqualFold(setting("apiType"), "azure") {
		provider = "azure.ai.openai"
	}
	a.attributes = append(genai.ServerAttributes(setting("endpoint")),
		attribute.String(genai.Operation, genai.Chat), attribute.String(genai.Provider, cmp.Or(providers[provider], provider)), attribute.String(genai.Component, spec.Name))
	if a.model = setting("model"); a.model != "" {
		a.attributes = append(a.attributes, attribute.String(genai.RequestModel, a.model))
	}
	if most, _ := strconv.Atoi(setting("maxTokens")); most > 0 {
		a.attributes = append(a.attributes, attribute.Int("gen_ai.request.max_tokens", most))
	}
	return a
}

// span is the span of one call of a model, with all its attempts. A nil span records nothing.
type span struct {
	trace.Span
	of about
	// contentLimit is 0 if messages are not recorded.
	contentLimit int
	attempts     atomic.Int64 // an attempt can outlive its time limit
}

// startSpan returns nil if the call is not traced. End the span with responded or failed.
func startSpan(ctx context.Context, t *tracing.Tracer, of about, req *contrib.Request) *span {
	_, started, limit := t.StartGenAI(ctx, strings.TrimSpace(genai.Chat+" "+of.model), of.attributes...)
	if !started.IsRecording() {
		return nil
	}
	s := &span{Span: started, of: of, contentLimit: limit}
	if req.Temperature != 0 {
		s.SetAttributes(attribute.Float64("gen_ai.request.temperature", req.Temperature))
	}
	if most := modelapi.TokenLimit(ctx); most > 0 {
		s.SetAttributes(attribute.Int("gen_ai.request.max_tokens", most))
	}
	if req.ResponseFormatAsJSONSchema != nil {
		s.SetAttributes(attribute.String("gen_ai.output.type", "json"))
	}
	s.setText("gen_ai.conversation.id", req.ConversationContext)
	if limit > 0 {
		s.recordRequest(req)
	}
	return s
}

// setText sets an attribute that the app or the model has chosen, unless it is empty.
func (s *span) setText(name, value string) {
	if value != "" {
		s.SetAttributes(attribute.String(name, s.short(value)))
	}
}

func (s *span) short(text string) string { return fmt.Sprintf("%.500s", s.of.secrets.Text(text)) }

// attempted notes the end of one request to the model.
func (s *span) attempted(err error) {
	if s == nil {
		return
	}
	if n := s.attempts.Add(1); n > 1 {
		s.SetAttributes(attribute.Int64(genai.Attempts, n))
	}
	if err != nil {
		s.AddEvent("attempt failed", trace.WithAttributes(attribute.String("exception.message", s.short(err.Error()))))
	}
}

// failed ends the span with an error that has no secrets.
func (s *span) failed(err error) {
	if s == nil {
		return
	}
	s.SetAttributes(attribute.String(genai.ErrorType, errorType(err)))
	tracing.End(s.Span, err)
}

func errorType(err error) string {
	refused, _ := errors.AsType[*modelapi.StatusError](err)
	switch {
	case refused != nil && refused.Status >= 300:
		return strconv.Itoa(refused.Status)
	case errors.Is(err, outbound.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return genai.OtherError
}

// responded ends the span. scrubbed says that the app has asked to redact the response. A cached response has used no tokens.
func (s *span) responded(response *runtimev1.ConversationResponseAlpha2, scrubbed, cached bool) {
	if s == nil {
		return
	}
	defer s.End()
	if len(response.GetOutputs()) == 0 {
		return
	}
	first := response.GetOutputs()[0] // all outputs have the same model and usage
	s.setText(genai.ResponseModel, first.GetModel())
	if s.of.model == "" && first.GetModel() != "" {
		s.SetName(genai.Chat + " " + s.short(first.GetModel()))
	}
	if cached {
		s.SetAttributes(attribute.Bool(genai.Cached, true))
	} else if usage := first.GetUsage(); usage != nil {
		s.setUsage(usage)
	}
	var choices []*runtimev1.ConversationResultChoices
	for _, output := range response.GetOutputs() {
		choices = slices.Concat(choices, output.GetChoices())
	}
	reasons := make([]string, len(choices))
	for i, c := range choices {
		reasons[i] = s.short(c.GetFinishReason())
	}
	s.SetAttributes(attribute.StringSlice("gen_ai.response.finish_reasons", reasons))
	if s.contentLimit > 0 {
		s.recordChoices(choices, scrubbed)
	}
}

func (s *span) setUsage(u *runtimev1.ConversationResultAlpha2CompletionUsage) {
	set := func(name string, tokens uint64) {
		s.SetAttributes(attribute.Int64(name, int64(min(tokens, math.MaxInt64))))
	}
	set(genai.InputTokens, u.GetPromptTokens())
	set(genai.OutputTokens, u.GetCompletionTokens())
	if n := u.GetPromptTokensDetails().GetCachedTokens(); n > 0 {
		set(genai.CachedTokens, n)
	}
	if n := u.GetCompletionTokensDetails().GetReasoningTokens(); n > 0 {
		set(genai.ReasoningTokens, n)
	}
}
