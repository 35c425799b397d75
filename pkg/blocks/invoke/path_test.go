package invoke

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/security"
)

func TestAppGetsThePathAsSent(t *testing.T) {
	dir, address := t.TempDir(), serve(t, mirror)
	caller := start(t, dir, "caller", withApp(t, app.HTTP, address))
	start(t, dir, "other", withApp(t, app.HTTP, address))
	start(t, dir, "guarded", withApp(t, app.HTTP, address), func(o *Options) {
		o.Middleware = func(*resource.Configuration) httpapi.Pipeline {
			return func(w http.ResponseWriter, r *http.Request, next http.Handler) error {
				next.ServeHTTP(w, r)
				return nil
			}
		}
	})
	for sent, want := range map[string]string{
		"files/a%2Fb": "/files/a%2Fb", "c%23/why%3F": "/c%23/why%3F", "items/": "/items/", "a//b": "/a//b", "/a": "/a",
		"%61%2f(b);c+d": "/%61%2f(b);c+d", "100%25": "/100%25", "a%2Fb/../c": "/c", "a/%2e%2E/b/.": "/b/", "../../a": "/a",
	} {
		for _, id := range []string{"other", "caller", "guarded"} {
			resp, body := call(t, http.MethodGet, caller.url+"/v1.0/invoke/"+id+"/method/"+sent, "")
			require.Equal(t, want, resp.Header.Get("X-Uri"), body)
			resp, body = call(t, http.MethodGet, caller.url+"/"+sent, "", appIDHeader, id)
			require.Equal(t, want, resp.Header.Get("X-Uri"), body)
			var header metadata.MD
			_, err := runtimev1.NewDaprClient(caller.api).InvokeService(t.Context(),
				&runtimev1.InvokeServiceRequest{Id: id, Message: &commonv1.InvokeRequest{Method: sent}}, grpc.Header(&header))
			require.NoError(t, err)
			require.Equal(t, []string{want}, header["x-uri"])
		}
	}
	for id, want := range map[string]string{"other": "/a%2F..%2Fb", "guarded": "/b"} {
		resp, _ := call(t, http.MethodGet, caller.url+"/a%2F..%2Fb", "", appIDHeader, id)
		require.Equal(t, want, resp.Header.Get("X-Uri"), "middleware must have seen what the app gets")
	}
}

func denyAdmin(tb testing.TB) *security.Policy {
	tb.Helper()
	policy, err := security.NewPolicy(security.AccessRules{HTTP: true, Apps: []security.AppRules{{
		AppID: "till", Namespace: "shop", DefaultAction: "allow", Operations: []security.OperationRule{{Name: "/admin", Verbs: []string{"*"}}},
	}}})
	require.NoError(tb, err)
	return policy
}

func TestAccessRulesDecideOnWhatTheAppGets(t *testing.T) {
	s := start(t, t.TempDir(), "callee", withApp(t, app.HTTP, serve(t, mirror)))
	s.block.access.Store(denyAdmin(t))
	send := func(raw string) (*app.Response, error) {
		return s.block.ServeInvoke(fromTill(t.Context()), &app.Request{Path: "public", RawPath: raw, Header: http.Header{}})
	}
	for _, raw := range []string{
		"/admin", "/%61dmin/", "/a/%2e%2e/admin", "/admin%2F..%2Fa", "/a%2Fb", "/a%5Cb", "/admin%23", "/admin%3F", "/a//b",
		"/a/..;/admin", "/admin;x", "/;x/admin", "/a/%252e%252e/admin",
	} {
		_, err := send(raw)
		require.Equal(t, codes.PermissionDenied, status.Code(err), raw)
	}
	for _, raw := range []string{"/items/", "/a%20b/%C3%BC", "/a%40b;v=1", "/100%25"} {
		resp, err := send(raw)
		require.NoError(t, err)
		require.Equal(t, raw, resp.Header.Get("X-Uri"))
		require.NoError(t, resp.Close())
	}
}

// A gRPC caller sends its method as it is, and an HTTP caller can escape it twice.
func TestAnEscapedMethodCannotAvoidADenial(t *testing.T) {
	s := start(t, t.TempDir(), "callee", withApp(t, app.HTTP, serve(t, mirror)))
	s.block.access.Store(denyAdmin(t))
	for _, method := range []string{"admin%2Fsecret", "admin%5csecret", `admin\secret`, "a/%2E%2E/admin", "public/x%2F..%2F..%2Fadmin", "%61dmin/secret", "admin;x/secret"} {
		req := &app.Request{Path: method, Header: http.Header{}}
		require.NoError(t, setPaths(req))
		_, err := s.block.ServeInvoke(fromTill(t.Context()), req)
		require.Equal(t, codes.PermissionDenied, status.Code(err), method)
	}
}

func TestDeniedGRPCCallsNameTheCode(t *testing.T) {
	dir := t.TempDir()
	start(t, dir, "callee", withApp(t, app.GRPC, serveTestService(t, new(flakyApp)))).block.access.Store(denyAdmin(t))
	api := start(t, dir, "caller").api
	_, err := runtimev1.NewDaprClient(api).InvokeService(t.Context(), &runtimev1.InvokeServiceRequest{Id: "callee", Message: &commonv1.InvokeRequest{Method: "m"}})
	require.Contains(t, status.Convert(err).Message(), "PermissionDenied")
	err = api.Invoke(metadata.AppendToOutgoingContext(t.Context(), appIDHeader, "callee"), "/shop.Orders/New", new(commonv1.InvokeRequest), new(commonv1.InvokeResponse))
	require.Equal(t, codes.PermissionDenied, status.Code(err))
	require.Contains(t, status.Convert(err).Message(), "PermissionDenied")
}

// FuzzPaths follows a method from an HTTP or gRPC caller through both sidecars.
func FuzzPaths(f *testing.F) {
	for _, seed := range []string{"a%2Fb/", "admin%2F..%2Fa", "a/%2e%2e/admin", "//a//b", "a/..;/admin", `a\..\admin`, "100%", "ü|%2F", "admin%23"} {
		f.Add(seed)
	}
	policy, b := denyAdmin(f), new(Block)
	till := &security.ID{TrustDomain: security.DefaultTrustDomain, Namespace: "shop", AppID: "till"}
	f.Fuzz(func(t *testing.T, method string) {
		for _, req := range []*app.Request{{Path: method}, {RawPath: "/" + method}} {
			if setPaths(req) != nil || b.receivePaths(req) != nil {
				continue
			}
			sent := sentPath(req)
			got, err := url.ParseRequestURI(sent)
			require.NoError(t, err)
			require.Equal(t, sent, got.EscapedPath())
			require.NotRegexp(t, `(?i)^//|/(\.|%2e){1,2}(/|$)`, sent)
			require.Equal(t, clean(got.Path), clean(req.Path))
			if _, err := url.PathUnescape(method); err == nil && method == httpapi.EscapeIllegal(method) && !strings.Contains(escapedDots.Replace(method), ".") {
				require.Equal(t, "/"+strings.TrimLeft(method, "/"), sent, "only dot segments may change")
			}
			if policy.AllowPath(till, sent, http.MethodGet).Allowed {
				for _, reading := range []string{sent, got.Path, "/" + clean(strings.ReplaceAll(got.Path, `\`, "/"))} {
					require.NotRegexp(t, `(?i)^/+admin($|[/;?#])`, reading)
				}
			}
		}
	})
}
