package oauth2_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/middleware/oauth2"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// authority is an authorization server whose only user agrees at once.
type authority struct {
	*httptest.Server
	asked   atomic.Int64 // for tokens
	expires atomic.Int64 // seconds that a token is valid
	refuse  atomic.Bool
	// challenge is the code challenge of the last login. The server demands PKCE.
	challenge atomic.Value
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := new(authority)
	a.expires.Store(3600)
	mux := http.NewServeMux()
	mux.HandleFunc("/authorize", func(w http.ResponseWriter, r *http.Request) {
		a.challenge.Store(r.FormValue("code_challenge_method") + " " + r.FormValue("code_challenge"))
		back := r.FormValue("redirect_uri") + "?" + url.Values{"state": {r.FormValue("state")}, "code": {"code-1"}}.Encode()
		http.Redirect(w, r, back, http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		hash := sha256.Sum256([]byte(r.FormValue("code_verifier")))
		proven := r.FormValue("code") == "code-1" && a.challenge.Load() == "S256 "+base64.RawURLEncoding.EncodeToString(hash[:])
		if a.refuse.Load() || id != "me" || secret != "s3cret" || r.FormValue("grant_type") == "authorization_code" && !proven {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusUnauthorized)
			_, _ = io.WriteString(w, `{"error": "invalid_client", "error_description": "s3cret is wrong"}`)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]any{
			"access_token": fmt.Sprintf("%s-%d", r.FormValue("grant_type"), a.asked.Add(1)), "token_type": "bearer", "expires_in": a.expires.Load(),
		})
	})
	a.Server = httptest.NewServer(mux)
	t.Cleanup(a.Close)
	return a
}

// serve runs a server behind the middleware. It responds with the path and some headers.
func serve(t *testing.T, driver contrib.Middleware, settings map[string]string) string {
	t.Helper()
	server := httptest.NewUnstartedServer(nil)
	at := "http://" + server.Listener.Addr().String()
	settings["redirectURL"] = at + "/back"
	wrap, err := driver.GetHandler(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}})
	require.NoError(t, err)
	server.Config.Handler = wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s auth=%s cookie=%s", r.RequestURI, strings.Join(r.Header["Authorization"], ","), r.Header.Get("Cookie"))
	}))
	server.Start()
	t.Cleanup(server.Close)
	return at
}

func get(t *testing.T, client *http.Client, url string) (int, string) {
	t.Helper()
	resp, err := client.Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(body)
}

func TestClientCredentials(t *testing.T) {
	a := newAuthority(t)
	at := serve(t, oauth2.NewClientCredentials(telemetry.Discard()), map[string]string{
		"clientId": "me", "clientSecret": "s3cret", "scopes": "read", "tokenURL": a.URL + "/token", "headerName": "authorization", "pathFilter": "^/private",
	})
	_, body := get(t, http.DefaultClient, at+"/public")
	require.Equal(t, "/public auth= cookie=", body)

	a.refuse.Store(true)
	status, body := get(t, http.DefaultClient, at+"/private")
	require.Equal(t, http.StatusBadGateway, status)
	require.NotContains(t, body, "s3cret")
	a.refuse.Store(false)
	var group sync.WaitGroup
	for range 20 {
		group.Go(func() {
			_, body := get(t, http.DefaultClient, at+"/private")
			if body != "/private auth=Bearer client_credentials-1 cookie=" {
				t.Error(body)
			}
		})
	}
	group.Wait()
	require.Equal(t, int64(1), a.asked.Load(), "all requests share one token")
}

func TestLogin(t *testing.T) {
	a := newAuthority(t)
	at := serve(t, oauth2.NewLogin(telemetry.Discard()), map[string]string{
		"clientId": "me", "clientSecret": "s3cret", "authURL": a.URL + "/authorize", "tokenURL": a.URL + "/token", "authHeaderName": "authorization", "pathFilter": "^/private|^/back",
	})
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	user := &http.Client{Jar: jar}
	home, err := url.Parse(at)
	require.NoError(t, err)
	jar.SetCookies(home, []*http.Cookie{{Name: "own", Value: "1"}})

	_, body := get(t, user, at+"/public")
	require.Equal(t, "/public auth= cookie=own=1", body)
	for range 2 {
		_, body = get(t, user, at+"/private?state=open")
		require.Equal(t, "/private?state=open auth=Bearer authorization_code-1 cookie=own=1", body, "the app does not see the session")
	}

	// The client appends the cookies of its jar.
	const own = `cart={"tea":2}; list=x,y; quoted="a b"; name=ü; flag`
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, at+"/private", nil)
	require.NoError(t, err)
	req.Header.Set("Cookie", own)
	seen, err := user.Do(req)
	require.NoError(t, err)
	defer seen.Body.Close()
	text, err := io.ReadAll(seen.Body)
	require.NoError(t, err)
	require.Equal(t, "/private auth=Bearer authorization_code-1 cookie="+own+"; own=1", string(text))

	status, body := get(t, http.DefaultClient, at+"/private?state=1&code=code-1")
	require.Equal(t, http.StatusBadRequest, status)
	require.Contains(t, body, "this authentication did not begin here")

	// A login that another website has begun does not count.
	stranger := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	stranger.Jar, err = cookiejar.New(nil)
	require.NoError(t, err)
	status, _ = get(t, stranger, at+"/private")
	require.Equal(t, http.StatusFound, status)
	status, body = get(t, stranger, at+"/back?state=forged&code=code-1")
	require.Equal(t, http.StatusBadRequest, status)
	require.Equal(t, "invalid state\n", body)
}

// Without a refresh token, users log in again when their token has expired.
func TestExpiredLogin(t *testing.T) {
	a := newAuthority(t)
	a.expires.Store(1) // less than the time that the client leaves for the request
	at := serve(t, oauth2.NewLogin(telemetry.Discard()), map[string]string{
		"clientId": "me", "clientSecret": "s3cret", "authURL": a.URL + "/authorize", "tokenURL": a.URL + "/token",
	})
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	logins := 0
	user := &http.Client{Jar: jar, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path == "/authorize" {
			if logins++; logins == 2 {
				a.expires.Store(3600)
			}
		}
		return nil
	}}
	_, body := get(t, user, at+"/")
	require.Equal(t, "/ auth=Bearer authorization_code-2 cookie=", body)
	require.Equal(t, 2, logins)
}

func TestMissingSettings(t *testing.T) {
	for want, driver := range map[string]contrib.Middleware{
		"tokenURL is missing": oauth2.NewLogin(telemetry.Discard()), "headerName is missing": oauth2.NewClientCredentials(telemetry.Discard()),
	} {
		settings := map[string]string{"clientID": "a", "clientSecret": "b", "scopes": "c", "tokenURL": "d", "authURL": "e", "headerName": "f"}
		delete(settings, strings.Fields(want)[0])
		_, err := driver.GetHandler(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}})
		require.EqualError(t, err, want)
	}
}
