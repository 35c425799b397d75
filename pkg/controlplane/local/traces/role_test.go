package traces_test

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func TestTheRoleReceivesOnOnePortAndReturnsOnAnother(t *testing.T) {
	args := []string{
		"--data-dir", t.TempDir(), "--listen-address=127.0.0.1", "--port=0", "--read-port=0",
		"--healthz-listen-address=127.0.0.1", "--healthz-port=0", "--enable-metrics=false",
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var log lockedbuffer.Buffer
	ended := make(chan error, 1)
	go func() { ended <- traces.Main(ctx, args, func(string) (string, bool) { return "", false }, &log, &log) }()
	address := func(name string) string {
		field := regexp.MustCompile(name + `="?(127\.0\.0\.1:\d+)`)
		eventually.True(t, func() bool { return field.MatchString(log.String()) }, "the log names the port %s", name)
		return "http://" + field.FindStringSubmatch(log.String())[1]
	}
	spans, read := address("spans"), address("read")
	call := func(method, url, body string) (*http.Response, string) {
		request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		require.NoError(t, err)
		request.Host = "shop-traces:9411"
		request.Close = true
		response, err := new(http.Client).Do(request)
		require.NoError(t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return response, string(text)
	}

	response, _ := call("POST", spans+"/api/v2/spans", `[{"traceId": "ab12", "id": "1", "name": "CallLocal/orders"}]`)
	require.Equal(t, http.StatusAccepted, response.StatusCode)
	require.Empty(t, response.Header.Get(genai.LocalStoreHeader), "with that header, sidecars would send the errors of tools")
	_, text := call("GET", read+"/api/v2/trace/ab", "")
	require.Contains(t, text, "CallLocal/orders")
	response, _ = call("GET", spans+"/api/v2/trace/ab", "")
	require.Equal(t, http.StatusNotFound, response.StatusCode)

	stop()
	require.NoError(t, <-ended)
}
