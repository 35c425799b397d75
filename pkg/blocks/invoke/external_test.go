package invoke

import (
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestPathsOfEndpoints(t *testing.T) {
	base := serve(t, mirror) + "/v%2F1"
	caller := start(t, t.TempDir(), "caller")
	require.NoError(t, caller.block.OpenEndpoint(t.Context(), Endpoint{Name: "out", BaseURL: base}))
	for sent, want := range map[string]string{ // nothing arrives if want is empty
		"projects/group%2Fapp/": "/projects/group%2Fapp/",
		"items/":                "/items/",
		"":                      "/",
		"c%23/why%3F?q=%2F":     "/c%23/why%3F?q=%2F",
		"a%20b/%C3%BC/100%25":   "/a%20b/%C3%BC/100%25",
		"a//b":                  "/a//b",
		"a..b/..c":              "/a..b/..c",
		"a/%2e%2e/%2E%2E/b/":    "/b/",
		"..%2F..%2Fadmin":       "/admin",
		"..%5Cadmin":            "",
		"..;/admin":             "",
		"a%0D%0Ab":              "",
	} {
		for prefix, header := range map[string][]string{
			"/v1.0/invoke/out/method/": nil, "/": {appIDHeader, "out"}, "/v1.0/invoke/" + url.PathEscape(base) + "/method/": nil,
		} {
			resp, body := call(t, http.MethodGet, caller.url+prefix+sent, "", header...)
			if want == "" {
				require.Empty(t, resp.Header.Get("X-Uri"))
				require.Contains(t, body, codeDirectInvoke, sent)
			} else {
				require.Equal(t, "/v%2F1"+want, resp.Header.Get("X-Uri"), "%s%s: %s", prefix, sent, body)
			}
		}
	}
	var header metadata.MD
	_, err := runtimev1.NewDaprClient(caller.api).InvokeService(t.Context(),
		&runtimev1.InvokeServiceRequest{Id: "out", Message: &commonv1.InvokeRequest{Method: "/../a b/"}}, grpc.Header(&header))
	require.NoError(t, err)
	require.Equal(t, []string{"/v%2F1/a%20b/"}, header["x-uri"])
}

func FuzzJoin(f *testing.F) {
	for _, seed := range []string{"a%2Fb/", "..%2f..", "%2e%2e%5c", "//a/./%"} {
		f.Add(seed)
	}
	base := &url.URL{Scheme: "http", Host: "server", Path: "/base"}
	f.Fuzz(func(t *testing.T, method string) {
		for _, req := range []*app.Request{{Path: method}, {RawPath: method}} {
			to, err := joinURL(base, req)
			if err != nil {
				continue
			}
			got, err := url.ParseRequestURI(to.RequestURI())
			require.NoError(t, err)
			require.Empty(t, got.RawQuery)
			require.Regexp(t, `^/base(/|$)`, path.Clean(strings.ReplaceAll(got.Path, `\`, "/")))
		}
	})
}

func TestCredentialsInTheBaseURL(t *testing.T) {
	base := strings.Replace(serve(t, mirror), "://", "://ann:p%40ss@", 1)
	caller := start(t, t.TempDir(), "caller")
	require.NoError(t, caller.block.OpenEndpoint(t.Context(), Endpoint{Name: "out", BaseURL: base}))
	require.NoError(t, caller.block.OpenEndpoint(t.Context(), Endpoint{Name: "token", BaseURL: base, Headers: map[string]string{"authorization": "Bearer 1"}}))
	const ann = "Basic YW5uOnBAc3M="
	for _, tt := range []struct{ path, sent, want string }{
		{"/v1.0/invoke/out/method/m", "", ann},
		{"/v1.0/invoke/" + base + "/method/m", "", ann},
		{"/m", "Basic ZGFwci1hcHAtaWQ6b3V0", ann}, // dapr-app-id:out
		{"/v1.0/invoke/out/method/m", "Bearer 2", "Bearer 2"},
		{"/v1.0/invoke/token/method/m", "Bearer 2", "Bearer 1"},
	} {
		resp, body := call(t, http.MethodGet, caller.url+tt.path, "", "Authorization", tt.sent)
		require.Equal(t, tt.want, resp.Header.Get("Got-Authorization"), "%s: %s", tt.path, body)
	}
}
