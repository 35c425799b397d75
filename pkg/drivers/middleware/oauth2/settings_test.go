package oauth2_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/middleware/oauth2"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const awkwardSecret = "s3 cr@t&+"

// tokenServer gives a token to everyone. It reports the parameters of each request, and its credentials as "basic".
func tokenServer(t *testing.T) (address string, forms chan url.Values) {
	t.Helper()
	forms = make(chan url.Values, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		if id, secret, ok := r.BasicAuth(); ok {
			secret, _ = url.QueryUnescape(secret)
			r.Form.Set("basic", id+":"+secret)
		}
		forms <- r.Form
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"access_token":"t","expires_in":3600}`)
	}))
	t.Cleanup(server.Close)
	return server.URL + "/token?tenant=a", forms
}

// caller returns a function that calls an app behind the middleware. The app responds with the header X-Token.
func caller(t *testing.T, driver contrib.Middleware, settings map[string]string) func(path string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
	t.Helper()
	wrap, err := driver.GetHandler(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}})
	require.NoError(t, err)
	handler := wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "token="+r.Header.Get("X-Token"))
	}))
	return func(path string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
		for _, c := range cookies {
			r.AddCookie(c)
		}
		handler.ServeHTTP(w, r)
		return w
	}
}

// Settings of middleware.http.oauth2clientcredentials: clientID, clientSecret, scopes, tokenURL, headerName, endpointParamsQuery, authStyle, pathFilter.
func TestSettingsOfClientCredentials(t *testing.T) {
	address, forms := tokenServer(t)
	for style, want := range map[string]url.Values{"1": {"client_id": {"me"}, "client_secret": {awkwardSecret}}, "2": {"basic": {"me:" + awkwardSecret}}} {
		call := caller(t, oauth2.NewClientCredentials(telemetry.Discard()), map[string]string{
			"clientID": "me", "clientSecret": awkwardSecret, "scopes": "read, write,", "tokenURL": address, "headerName": "X-Token",
			"endpointParamsQuery": "audience=orders", "authStyle": style, "pathFilter": "^/private",
		})
		require.Equal(t, "token=", call("/public").Body.String())
		require.Equal(t, "token=Bearer t", call("/private").Body.String())
		for name, value := range map[string]string{"grant_type": "client_credentials", "scope": "read write", "audience": "orders", "tenant": "a"} {
			want.Set(name, value)
		}
		require.Equal(t, want, <-forms)
	}
}

// Settings of middleware.http.oauth2: clientID, clientSecret, scopes, authURL, tokenURL, redirectURL, authHeaderName, forceHTTPS, pathFilter.
func TestSettingsOfLogin(t *testing.T) {
	address, forms := tokenServer(t)
	call := caller(t, oauth2.NewLogin(telemetry.Discard()), map[string]string{
		"clientID": "me", "clientSecret": awkwardSecret, "scopes": "openid, profile email", "authURL": "https://login.example/authorize?tenant=a", "tokenURL": address,
		"redirectURL": "https://example.com/private/back", "authHeaderName": "X-Token", "forceHTTPS": "true", "pathFilter": "^/private",
	})
	require.Equal(t, "token=", call("/public").Body.String())
	first := call("/private").Result()
	login, err := first.Location()
	require.NoError(t, err)
	q := login.Query()
	require.Equal(t, []string{"login.example", "a", "me", "openid profile email", "https://example.com/private/back"},
		[]string{login.Host, q.Get("tenant"), q.Get("client_id"), q.Get("scope"), q.Get("redirect_uri")})

	back := call("/private/back?code=c&state="+q.Get("state"), first.Cookies()...).Result()
	require.Equal(t, "https://example.com/private", back.Header.Get("Location"))
	require.Equal(t, "me:"+awkwardSecret, (<-forms).Get("basic"))
	require.True(t, back.Cookies()[0].Secure)
	require.Equal(t, "token=Bearer t", call("/private", back.Cookies()[0]).Body.String())
}
