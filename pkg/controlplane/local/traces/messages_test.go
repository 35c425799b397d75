package traces_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

func TestAnAnswerHasTheLatestMessages(t *testing.T) {
	t.Parallel()
	// Each of these characters takes six bytes of the response.
	s, content := open(t), strings.Repeat("<", genai.MaxContent)
	var spans []zipkin.Span
	for i := range 90 {
		spans = append(spans, span("agent", fmt.Sprint(100+i), "1", "", map[string]string{genai.InputMessages: content + "too much"}))
		spans[i].Timestamp = spans[0].Timestamp + int64(i)
	}
	require.NoError(t, s.Add(t.Context(), spans))
	found, err := s.Traces(t.Context(), traces.Query{Limit: 100})
	require.NoError(t, err)
	require.Equal(t, map[string]string{genai.InputMessages: content}, found[0][0].Tags)
	require.Equal(t, map[string]string{genai.OmittedContent: "true"}, found[89][0].Tags)
	oldest, err := s.Trace(t.Context(), "100")
	require.NoError(t, err)
	require.Equal(t, content, oldest[0].Tags[genai.InputMessages])
}

// Sidecars ask in this way before they send messages.
func TestTheStoreSaysThatItIsLocal(t *testing.T) {
	t.Parallel()
	resp, err := http.Post("http://"+serve(t, open(t))+"/api/v2/spans", "application/json", strings.NewReader("[]"))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.NotEmpty(t, resp.Header.Get(genai.LocalStoreHeader))
}

func TestStructuredMessagesBecomeTheirJSON(t *testing.T) {
	t.Parallel()
	s := open(t)
	resp, err := http.Post("http://"+serve(t, s)+"/v1/traces", "application/json", strings.NewReader(`{"resourceSpans":[{"scopeSpans":[{"spans":[{
		"traceId":"4bf92f3577b34da6a3ce929d0e0e4736","spanId":"00f067aa0ba902b7","attributes":[{"key":"gen_ai.input.messages","value":{"arrayValue":{"values":[
		{"kvlistValue":{"values":[{"key":"role","value":{"stringValue":"user"}},{"key":"n","value":{"intValue":"7"}}]}}]}}}]}]}]}]}`))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	spans, err := s.Trace(t.Context(), "4bf9")
	require.NoError(t, err)
	require.JSONEq(t, `[{"role":"user","n":7}]`, spans[0].Tags[genai.InputMessages])
}
