package dashboard

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestSidecarsByAddress(t *testing.T) {
	sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"id":"shop"}`) }))
	defer sidecar.Close()
	list, err := addressed.New([]string{sidecar.URL}, "")
	require.NoError(t, err)
	s := New(source.AtAddresses(list, "default"), Options{})
	for target, want := range map[string]string{
		"/?": "Nothing needs attention", "/app?id=shop&": "<dt>Addresses</dt>", "/app?id=bank&": "No address has a sidecar of bank",
		"/traces?": "API has no traces", "/trace?id=1&": "API has no traces",
	} {
		var page string
		eventually.True(t, func() bool {
			page = call(s, target+"_wait=1", nil).Body.String()
			return strings.Contains(page, want)
		}, "%s shows %s", target, want)
		for _, unavailable := range []string{"Throughput", "dapr logs", "app-stop", "app-restart"} {
			require.NotContains(t, page, unavailable, target)
		}
	}
	var noLogs *notice
	require.ErrorAs(t, followLog(t.Context(), &request{Source: s.source}, nil), &noLogs)
	require.Contains(t, noLogs.Title, "API has no logs")
	for _, action := range []string{"/app-stop", "/app-restart"} {
		require.Contains(t, call(s, action+"?id=shop", url.Values{"_confirmed": {""}}).Body.String(), "cannot stop or restart")
	}
}
