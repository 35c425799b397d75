package envelope

import (
	"net/http"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const someTrace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func arrived(t *testing.T, data string, metadata map[string]string) *CloudEvent {
	t.Helper()
	e, err := Parse(&contrib.NewMessage{Data: []byte(data), Metadata: metadata}, "", "bus", "dead", false)
	require.NoError(t, err)
	return e
}

func grpcHeader(e *CloudEvent, raw bool) http.Header {
	h, _ := e.Header("bus", raw, app.GRPC)
	return h
}

func TestHeadersAreAlwaysValid(t *testing.T) {
	e := arrived(t, `{"traceparent":"a\nb"}`, map[string]string{"ok": "1", "a b": "1", "c": "\x00", "d": "é"})
	require.Equal(t, http.Header{"Metadata.ok": {"1"}, "Ok": {"1"}, "Metadata.dapr-Encoded": {"c=%00&d=%C3%A9&a+b=1"}, "Pubsubname": {"bus"}}, grpcHeader(e, false))
	require.Equal(t, http.Header{"Traceparent": {noTrace}, "Pubsubname": {"bus"}}, grpcHeader(arrived(t, "raw", nil), false), "as for events that are not raw")
}

func TestMetadataReplacesNoHeader(t *testing.T) {
	for _, name := range []string{
		"dapr-api-token", "Dapr-Caller-App-Id", "dapr_caller_app_id", "dapr.app.id", "X-DaprErrorResponseHeader", "content-length", "Content-Type",
		"content-encoding", "transfer-encoding", "connection", "host", "expect", "x-forwarded-for", "grpc-timeout", "pubsubName", "traceparent",
	} {
		want := http.Header{"Traceparent": {someTrace}, "Pubsubname": {"bus"}}
		want.Set("metadata."+name, "forged")
		assert.Equal(t, want, grpcHeader(arrived(t, `{"traceparent":"`+someTrace+`"}`, map[string]string{name: "forged"}), false), name)
	}
	h := grpcHeader(arrived(t, "{}", map[string]string{"a": "1", "metadata.a": "2"}), false)
	assert.Equal(t, "1", h.Get("metadata.a"))
	assert.Equal(t, "2", h.Get("metadata.metadata.a"))
}

func TestLongMetadataIsSentOnce(t *testing.T) {
	long := strings.Repeat("x", 5000)
	h := grpcHeader(arrived(t, "{}", map[string]string{"long": long, "short": "1"}), false)
	assert.Equal(t, long, h.Get("metadata.long"))
	assert.Empty(t, h.Get("long"))
	assert.Equal(t, "1", h.Get("short"))
}

func TestRawPayloadsHaveTheirTrace(t *testing.T) {
	m := &contrib.NewMessage{Data: []byte("x"), Metadata: map[string]string{"traceparent": someTrace, "tracestate": "a=b"}}
	e, err := Parse(m, "", "bus", "t", true)
	require.NoError(t, err)
	h := grpcHeader(e, true)
	assert.Equal(t, []string{someTrace, "a=b"}, []string{e.Text("traceid"), e.Text("tracestate")})
	assert.Equal(t, []string{someTrace, someTrace, "a=b"}, []string{h.Get("traceid"), h.Get("traceparent"), h.Get("tracestate")})
}

func TestAnEventOfAnOlderSidecarLosesItsTurn(t *testing.T) {
	e := arrived(t, `{"traceparent":"`+someTrace+`","tracestate":"dapr-turn=7,a=b"}`, nil)
	assert.Equal(t, "a=b", grpcHeader(e, false).Get("tracestate"))
}
