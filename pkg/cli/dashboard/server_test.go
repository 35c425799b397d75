package dashboard

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

const testOrigin = "http://localhost:8080"

func newTestServer(tb testing.TB, o Options) *Server {
	tb.Helper()
	return New(source.Source{
		Layout: layout.Layout{Root: tb.TempDir()}, Namespace: "default",
		Examine: func(context.Context) []finding.Finding { return nil },
	}, o)
}

// call sends a request with the cookie. It posts the form if there is one. headers are pairs.
func call(s *Server, target string, form url.Values, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, testOrigin+s.prefix+target, nil)
	if form != nil {
		r = httptest.NewRequest(http.MethodPost, testOrigin+s.prefix+target, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	r.Header.Set("Cookie", "dapr-dashboard-8080="+s.session)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

func TestTokenBecomesCookie(t *testing.T) {
	s := newTestServer(t, Options{})
	for _, target := range []string{"/", "/?token=wrong", "/?token=", "/app?id=a&_part=app-logs", "/ns/a/", "/?token=" + s.session} {
		assert.Equal(t, http.StatusUnauthorized, call(s, target, nil, "Cookie", "dapr-dashboard-8080="+s.token).Code, target)
	}
	assert.Equal(t, http.StatusUnauthorized, call(s, "/app-stop?token="+s.token, url.Values{}, "Cookie", "").Code)

	w := call(s, "//elsewhere.example/app?id=a&token="+s.token, nil, "Cookie", "")
	assert.Equal(t, s.prefix+"/elsewhere.example/app?id=a", w.Header().Get("Location"))
	assert.Equal(t, "dapr-dashboard-8080="+s.session+"; Path="+s.prefix+"/; HttpOnly; SameSite=Lax", w.Header().Get("Set-Cookie"))
	assert.Equal(t, http.StatusSeeOther, call(s, s.Path(), nil, "Cookie", "").Code, "a second browser")

	assert.Equal(t, http.StatusSeeOther, call(s, s.PathForOneUse(), nil, "Cookie", "").Code)
	assert.Equal(t, http.StatusUnauthorized, call(s, s.PathForOneUse(), nil, "Cookie", "").Code)
}

func TestOtherServersDoNotGetTheCookie(t *testing.T) {
	s := newTestServer(t, Options{})
	dashboard := httptest.NewServer(s)
	defer dashboard.Close()
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { assert.Empty(t, r.Cookies(), r.URL) }))
	defer app.Close()
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar, Transport: dashboard.Client().Transport}
	open := func(from *url.URL, link string, status int) (*url.URL, string) {
		to, err := from.Parse(link)
		require.NoError(t, err)
		res, err := browser.Get(to.String())
		require.NoError(t, err)
		defer res.Body.Close()
		require.Equal(t, status, res.StatusCode, link)
		body, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		return res.Request.URL, string(body)
	}

	overview, _ := open(new(url.URL), dashboard.URL+s.Path(), http.StatusOK)
	for _, link := range []string{"/", "/app?id=a", "/ns/shop/"} {
		open(overview, app.URL+link, http.StatusOK)
		_, refusal := open(overview, link, http.StatusUnauthorized)
		assert.NotContains(t, refusal, s.prefix, "whoever knows the path can lead the browser there")
	}
	assert.NotEqual(t, s.prefix, newTestServer(t, Options{}).prefix)

	shop, _ := open(overview, "namespace?name=shop", http.StatusOK)
	assert.Equal(t, s.prefix+"/ns/shop/", shop.Path)
	other, _ := open(shop, "namespace?name=other", http.StatusOK)
	assert.Equal(t, s.prefix+"/ns/other/", other.Path)
	_, missing := open(shop, "no/such/page", http.StatusNotFound)
	assert.Contains(t, missing, `href="`+s.prefix+`/"`)
}

func TestForeignRequests(t *testing.T) {
	s := newTestServer(t, Options{})
	for _, headers := range [][]string{
		{"Host", "evil.example:8080"}, {"Host", "localhost.evil.example:8080"}, {"Host", "192.0.2.1:8080"},
		{"Origin", "http://evil.example"}, {"Origin", "http://localhost:3000"}, {"Origin", "null"},
		{"Sec-Fetch-Site", "same-site", "Sec-Fetch-Dest", "script"}, {"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "iframe"},
	} {
		assert.Equal(t, http.StatusForbidden, call(s, "/", nil, headers...).Code, headers)
		assert.Equal(t, http.StatusForbidden, call(s, "/app-stop?id=a", url.Values{}, headers...).Code, headers)
	}
	link := []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document"}
	assert.Equal(t, http.StatusForbidden, call(s, "/app-stop?id=a", url.Values{}, link...).Code)
	for _, headers := range [][]string{link, {"Host", "127.0.0.1:8080"}, {"Host", "[::1]:8080"}, {"Origin", testOrigin}} {
		w := call(s, "/", nil, headers...)
		assert.Equal(t, http.StatusOK, w.Code, headers)
		assert.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'; script-src 'self'; style-src 'self';")
	}
}

func TestActionAsksFirstAsPlainForm(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		s := newTestServer(t, Options{ReadOnly: readOnly})
		var got []string
		s.action("erase", func(r *request) (plan, error) {
			return plan{Title: "Erase", Warning: "It is lost.", Command: r.Command("erase", "--", r.Get("key")), run: func(context.Context) (outcome, error) {
				got = append(got, r.Source.Namespace, r.Get("key"), r.Get("value"))
				return outcome{Message: "Erased"}, nil
			}}, nil
		})
		form := url.Values{"value": {"a\x00\r\nb"}}
		asked := call(s, "/ns/shop/erase?key=k", form)
		require.Empty(t, got)
		done := call(s, "/ns/shop/erase?key=k", url.Values{"_confirmed": {form.Encode()}})
		if readOnly {
			assert.Equal(t, http.StatusForbidden, done.Code)
			assert.Empty(t, got)
			continue
		}
		assert.Contains(t, asked.Body.String(), `action="erase?key=k"><input type="hidden" name="_confirmed" value="`+form.Encode())
		assert.Contains(t, done.Body.String(), "<code>dapr erase --namespace shop -- k</code>")
		assert.Equal(t, []string{"shop", "k", "a\x00\nb"}, got)
		assert.Equal(t, http.StatusNotFound, call(s, "/erase?key=k&_confirmed=", nil).Code)
		assert.Contains(t, call(s, "/erase", url.Values{"value": {strings.Repeat("x", maxForm)}}).Body.String(), "larger than 8 MiB")
	}
}

func TestSlowPartDelaysOnlyItself(t *testing.T) {
	s := newTestServer(t, Options{})
	left := make(chan struct{}, 2)
	s.view(view{path: "slow", template: "overview", parts: []part{
		{name: "overview-apps", load: func(ctx context.Context, _ *request) (any, error) {
			<-ctx.Done()
			left <- struct{}{}
			return nil, ctx.Err()
		}},
		{name: "overview-doctor", every: time.Hour, load: func(context.Context, *request) (any, error) { return nil, errors.New("<b>\x1b") }},
	}})
	assert.Contains(t, call(s, "/slow", nil).Body.String(), `data-part="overview-apps" aria-busy="true"`)
	<-left

	server := httptest.NewServer(s)
	defer server.Close()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/slow?_part=overview-apps&_part=overview-doctor", nil)
	require.NoError(t, err)
	r.AddCookie(&http.Cookie{Name: "dapr-dashboard-" + r.URL.Port(), Value: s.session})
	res, err := server.Client().Do(r)
	require.NoError(t, err)
	event, err := bufio.NewReader(res.Body).ReadString('\n')
	require.NoError(t, err)
	assert.Contains(t, event, `&lt;b&gt;\\x1b`)
	res.Body.Close()
	<-left // nothing goes on after the page has gone
}

// register adds apps whose sidecars are one mock server.
func register(tb testing.TB, s *Server, apps int, sidecar http.HandlerFunc) {
	tb.Helper()
	server := httptest.NewServer(sidecar)
	tb.Cleanup(server.Close)
	var port int
	_, err := fmt.Sscanf(server.URL, "http://127.0.0.1:%d", &port)
	require.NoError(tb, err)
	for i := range apps {
		entry, err := instances.Register(s.source.Layout.Instances(), instances.Instance{
			AppID: fmt.Sprintf("app-%02d", i), PID: 1000 + i, Started: time.Now().Add(-time.Minute), HTTPPort: port, MetricsPort: port, MetricsEnabled: true,
			Secret: "swordfish", Extended: map[string]string{instances.KeyAppCommand: "app --password swordfish"},
			Components: []instances.Component{{Name: "db", Problem: "cannot reach postgres://me:swordfish@db"}},
		})
		require.NoError(tb, err)
		tb.Cleanup(func() { entry.Close() })
	}
}

func mockSidecar(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/v1.0/metadata":
		io.WriteString(w, `{"runtimeVersion":"1","extended":{"a":"swordfish"},"subscriptions":[{"pubsubname":"p","topic":"t","metadata":{"key":"swordfish"}}]}`)
	case "/metrics":
		io.WriteString(w, "# TYPE dapr_component_state_count counter\ndapr_component_state_count{component=\"store\",success=\"true\"} 7\n")
	}
}

func TestSecretsStayInTheServer(t *testing.T) {
	s := newTestServer(t, Options{})
	s.source.Token = "swordfish"
	register(t, s, 1, mockSidecar)
	for target, shown := range map[string]string{"/?_wait=1": "7 total", "/app?id=app-00&_wait=1": "events?pubsub=p&amp;topic=t"} {
		var body string
		require.Eventually(t, func() bool {
			body = call(s, target, nil).Body.String()
			return strings.Contains(body, shown)
		}, time.Minute, 10*time.Millisecond)
		assert.NotContains(t, body, "swordfish")
		assert.NotContains(t, body, "data-bug")
		assert.Contains(t, body, "Degraded")
	}
}

// BenchmarkFirstView measures the first request of a new server: the overview of 50 apps.
func BenchmarkFirstView(b *testing.B) {
	first := newTestServer(b, Options{})
	register(b, first, 50, mockSidecar)
	for b.Loop() {
		require.Equal(b, http.StatusOK, call(New(first.source, Options{}), "/", nil).Code)
	}
}

func FuzzFormatted(f *testing.F) {
	f.Add([]byte(`{"<b>":["a\":",1e3,null]}`))
	f.Add([]byte("<img>\x00"))
	ours := strings.NewReplacer(`<pre class="value" tabindex="0">`, "", "</pre>", "", "</span>", "", "<i>", "", "</i>", "",
		`<span class="key">`, "", `<span class="string">`, "", `<span class="literal">`, "")
	f.Fuzz(func(t *testing.T, value []byte) {
		assert.False(t, strings.ContainsAny(ours.Replace(string(formatted(value))), `<>"`))
	})
}
