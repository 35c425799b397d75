// Package components runs bindings, secret stores and the brokers of clouds through their building blocks,
// against servers, emulators and mock servers on 127.0.0.1. A driver that can only call its vendor's host is
// never opened: a recorder takes its place, and the test checks what the driver would get.
package components

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	_ "github.com/hyperdapr/dapr/pkg/drivers/all" // the drivers
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func TestMain(m *testing.M) {
	// The clients of clouds must neither use the accounts of the developer nor ask a metadata service for one.
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		for _, prefix := range []string{"AWS_", "AZURE_", "CONSUL_", "GOOGLE_", "ZEEBE_", "VAULT_"} {
			if strings.HasPrefix(name, prefix) {
				_ = os.Unsetenv(name)
			}
		}
	}
	noMetadata := httptest.NewServer(http.NotFoundHandler()) // Google's clients have no switch
	defer noMetadata.Close()
	for name, value := range map[string]string{
		"GCE_METADATA_HOST":         noMetadata.Listener.Addr().String(),
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		_ = os.Setenv(name, value)
	}
	m.Run()
}

// settings are the metadata of a component or of a call.
type settings = map[string]string

func with(base, more settings) settings {
	all := maps.Clone(base)
	maps.Copy(all, more)
	return all
}

// name is the name of every component.
const name = "tested"

func spec(typ string, s settings) component.Spec {
	return component.Spec{Name: name, Type: typ, Version: "v1", Metadata: s}
}

// open opens a component until the test ends. As in the sidecar, the context ends when it is open.
func open(t *testing.T, owner component.Owner, typ string, s settings) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, owner.Open(ctx, spec(typ, s)))
	t.Cleanup(func() { require.NoError(t, owner.Close(context.WithoutCancel(ctx), name)) })
}

// newLog returns a log that the test prints if it fails.
func newLog(t *testing.T) *slog.Logger {
	t.Helper()
	var lines lockedbuffer.Buffer
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(lines.String())
		}
	})
	return telemetry.NewLogger(&lines, telemetry.LogOptions{})
}

// serve returns the URL of a server that ends with the test.
func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func serveAPI(t *testing.T, routes []httpapi.Route) string {
	t.Helper()
	return serve(t, httpapi.New(httpapi.Options{Routes: routes}))
}

// send returns the status and the body of the response. Each header is "Name: value".
func send(t *testing.T, method, url, body string, headers ...string) (status int, response string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := new(http.Client).Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(data)
}

// must is send for a request that must succeed.
func must(t *testing.T, method, url, body string, headers ...string) string {
	t.Helper()
	status, response := send(t, method, url, body, headers...)
	require.Less(t, status, http.StatusMultipleChoices, "%s %s: %s", method, url, response)
	return response
}

// patience is long, because a busy machine must not make a test fail.
const patience = time.Minute

// next waits for a value.
func next[T any](t *testing.T, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(patience):
		t.Fatalf("no %T has arrived", value)
	}
	return value
}

// patient returns rules that give the component more time than the default: an emulator loads
// each service at its first request.
func patient(t *testing.T) *resiliency.Rules {
	t.Helper()
	declared, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\n"+
		"spec: {policies: {timeouts: {DefaultComponentOutboundTimeoutPolicy: 1m}}}"))
	require.NoError(t, err)
	rules := resiliency.NewRules("", telemetry.NewMetrics("app"), telemetry.Discard())
	require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: declared}))
	return rules
}
