package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"

	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccount"
	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccounttest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func open(t *testing.T, api http.HandlerFunc) *driver {
	t.Helper()
	d := New(telemetry.ForDriver(telemetry.Discard())).(*driver)
	d.account = serviceaccounttest.New(t, api)
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: map[string]string{"configMapName": "colours"}}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

func item(value, version string, meta ...string) *contrib.Item {
	i := &contrib.Item{Value: value, Version: version, Metadata: map[string]string{}}
	for n := 0; n < len(meta); n += 2 {
		i.Metadata[meta[n]] = meta[n+1]
	}
	return i
}

// Settings of configuration.kubernetes: configMapName.
func TestConfigMap(t *testing.T) {
	t.Parallel()
	events := make(chan string)
	d := open(t, func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if r.URL.Path != "/api/v1/namespaces/shop/configmaps" || query.Get("fieldSelector") != "metadata.name=colours" {
			http.NotFound(w, r)
			return
		}
		if query.Get("watch") == "" {
			_, _ = io.WriteString(w, `{"metadata":{"resourceVersion":"7"},"items":[{"metadata":{"resourceVersion":"5"},"data":{"a":"1","b":"2"},"binaryData":{"raw":"AAE="}}]}`)
			return
		}
		_, _ = fmt.Fprintf(w, `{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":%q}}}`, query.Get("resourceVersion"))
		for event := range events {
			if event == "" { // the end of the watch
				return
			}
			_, _ = io.WriteString(w, event)
			w.(http.Flusher).Flush()
		}
	})
	t.Cleanup(func() { close(events) })
	resp, err := d.Get(t.Context(), &contrib.GetRequest{})
	require.NoError(t, err)
	require.Equal(t, configuration.Items{"a": item("1", "5"), "b": item("2", "5"), "raw": item("AAE=", "5", "encoding", "base64")}, resp.Items)
	resp, err = d.Get(t.Context(), &contrib.GetRequest{Keys: []string{"b", "none"}})
	require.NoError(t, err)
	require.Equal(t, configuration.Items{"b": item("2", "5")}, resp.Items)

	got, ended := make(chan configuration.Items, 10), make(chan error)
	go func() {
		ended <- d.Watch(t.Context(), &contrib.SubscribeRequest{Keys: []string{"a", "b"}}, func() { got <- nil }, func(i configuration.Items) { got <- i })
	}()
	require.Nil(t, <-got)
	events <- `{"type":"MODIFIED","object":{"metadata":{"resourceVersion":"8"},"data":{"a":"1","b":"3","c":"4"}}}`
	require.Equal(t, configuration.Items{"b": item("3", "8")}, <-got)
	events <- ""
	events <- `{"type":"MODIFIED","object":{"metadata":{"resourceVersion":"9"},"data":{"a":"1","b":"3","c":"5"}}}`
	events <- `{"type":"DELETED","object":{"metadata":{"resourceVersion":"10"},"data":{"a":"1","b":"3","c":"5"}}}`
	require.Equal(t, configuration.Items{"a": item("", "10", "deleted", "true"), "b": item("", "10", "deleted", "true")}, <-got)
	events <- `{"type":"ERROR","object":{"code":410,"message":"too old"}}`
	var refusal *serviceaccount.Refusal
	require.ErrorAs(t, <-ended, &refusal)
	require.Equal(t, http.StatusGone, refusal.Status)
	require.Empty(t, got)
}

// Settings of configuration.kubernetes: kubeconfigPath.
func TestMistakes(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"": "configMapName is missing", "a/../b": `ConfigMap name "a/../b" is not valid`} {
		err := New(nil).Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: map[string]string{"configMapName": name}}})
		require.ErrorContains(t, err, want)
	}
	d := open(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	err := d.Watch(t.Context(), &contrib.SubscribeRequest{}, nil, nil)
	require.ErrorContains(t, err, `give the pod's service account a Role that allows "list" on configmaps`)

	err = New(nil).Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: map[string]string{"configMapName": "a", "kubeconfigPath": "config"}}})
	require.ErrorContains(t, err, "kubeconfigPath is not supported")

	proxy := open(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{} <html>") })
	err = proxy.Watch(t.Context(), &contrib.SubscribeRequest{}, func() {}, nil)
	require.ErrorContains(t, err, "is not that of an API server")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = d.Get(ctx, &contrib.GetRequest{})
	require.ErrorIs(t, err, context.Canceled)
}
