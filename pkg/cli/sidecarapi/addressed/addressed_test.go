package addressed

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestSyntaxOfAddresses(t *testing.T) {
	for text, want := range map[string]address{
		"localhost:3500":         {hostPort: "localhost:3500"},
		"http://[::1]:3500/":     {hostPort: "[::1]:3500"},
		"shop=https://a.example": {appID: "shop", hostPort: "a.example:443", tls: true},
		"http://shop_dapr":       {hostPort: "shop_dapr:80"},
	} {
		got, err := parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got)
	}
	for _, text := range []string{"3500", ":3500", "a", "a:0", "a:70000", "grpc://a:1", "a:1/v1.0", "a:1?b=c", "http://u:secret@a:1", "=a:1"} {
		_, err := parse(text)
		require.ErrorIs(t, err, errSyntax, text)
	}
}

func TestWhatAnAddressTells(t *testing.T) {
	for _, c := range []struct{ name, prefix, metadata, token, problem string }{
		{"a sidecar of Dapr", "", `{"id":"shop"}`, "key", ""},
		{"a wrong token", "shop=", `{"id":"shop"}`, "other", "set DAPR_API_TOKEN"},
		{"an app", "", "<html>", "key", "does not come from a sidecar"},
		{"denied metadata", "", "", "key", "write APP-ID=127.0.0.1:"},
		{"denied metadata and an app ID", "shop=", "", "key", ""},
		{"another app", "shop=", `{"id":"bank"}`, "key", "of bank, not of shop"},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Header.Get("dapr-api-token") != "key":
					w.WriteHeader(http.StatusUnauthorized)
				case r.URL.Path != "/v1.0/metadata" || c.metadata == "":
					w.WriteHeader(http.StatusNotFound)
				default:
					io.WriteString(w, c.metadata)
				}
			}))
			defer server.Close()
			l, err := New([]string{c.prefix + server.URL, " " + c.prefix + server.URL}, c.token)
			require.NoError(t, err)
			usable, _, err := l.Usable(t.Context())
			if c.problem != "" {
				require.ErrorContains(t, err, c.problem)
				return
			}
			require.Len(t, usable, 1)
			require.Equal(t, "shop", usable[0].AppID)
			require.Equal(t, "default", usable[0].Namespace)
			require.False(t, usable[0].HasSymptoms)
		})
	}
}

func TestAnUntrustedServerGetsNoToken(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("it got a request") }))
	defer server.Close()
	l, err := New([]string{server.URL}, "key")
	require.NoError(t, err)
	_, _, err = l.Usable(t.Context())
	require.ErrorContains(t, err, "certificate")
}

func TestAFailedAddressRecoversInTheBackground(t *testing.T) {
	release := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-release
		io.WriteString(w, `{"id":"shop"}`)
	}))
	defer server.Close()
	l, err := New([]string{server.URL}, "")
	require.NoError(t, err)
	l.entries[0].last.Err = errors.New("an old failure")
	_, _, err = l.Usable(t.Context())
	close(release)
	require.ErrorContains(t, err, "an old failure")
	eventually.True(t, func() bool {
		usable, _, _ := l.Usable(t.Context())
		return len(usable) == 1
	}, "the sidecar is found")
}
