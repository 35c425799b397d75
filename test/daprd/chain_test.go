package daprd

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// failing is an app that fails in the way that the path names.
func failing(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // the server notices the end of the call only after that
	way := r.URL.Path[1:]
	if code, err := strconv.Atoi(way); err == nil {
		w.WriteHeader(code)
		return
	}
	if way == "silent" {
		<-r.Context().Done()
		return
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	switch way {
	case "half":
		fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", 100<<10, strings.Repeat("x", 50<<10))
	case "slow":
		for _, err := fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n"); err == nil; _, err = fmt.Fprint(conn, "X-Slow: yes\r\n") {
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// Four apps call each other in a row, and the fifth one fails. All sidecars have the same policies. The
// retries of a chain must not multiply: with two retries, that would be 81 calls.
func TestAChainOfAppsRepeatsOnce(t *testing.T) {
	t.Parallel()
	const retries = 2
	home := t.TempDir()
	policies := func(timeout string) string {
		return fmt.Sprintf(`
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    retries: {DefaultAppRetryPolicy: {policy: constant, duration: 1ms, maxRetries: %d}}
    timeouts: {DefaultAppTimeoutPolicy: %s}
  targets: {apps: {gone: {retry: DefaultAppRetryPolicy}}} # without the built-in retries
`, retries, timeout)
	}
	launchWith := func(id string, args ...string) *sidecar {
		return launch(t, id, rig.Given{Home: home, Resources: policies("1m"), Args: args})
	}

	last := map[string]*sidecar{
		"web":  launchWith("web", "--app-port", httpApp(t, failing)),
		"rpc":  launchWith("rpc", "--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})),
		"gone": launchWith("gone", "--app-port", refusingPort(t)),
		"sick": launchWith("sick", "--app-port", httpApp(t, failing), "--enable-app-health-check", "--app-health-check-path", "/500",
			"--app-health-probe-interval", "1", "--app-health-probe-timeout", "200", "--app-health-threshold", "1"),
	}
	const middle = 4
	var chain [middle]*sidecar
	for i := range chain {
		// The app passes the call on, to the next app or to the one that the query names.
		relay := func(w http.ResponseWriter, r *http.Request) {
			next := "app" + strconv.Itoa(i+1)
			if i == middle-1 {
				next = r.URL.RawQuery
			}
			order, err := io.ReadAll(r.Body) // a request of unknown length could not be repeated
			if err != nil {
				return // the caller has left
			}
			out, err := http.NewRequestWithContext(r.Context(), r.Method, chain[i].URL+"/v1.0/invoke/"+next+"/method"+r.URL.RequestURI(), bytes.NewReader(order))
			if err != nil {
				panic(err)
			}
			out.Header.Set("Traceparent", r.Header.Get("Traceparent"))
			res, err := chain[i].Client.Do(out)
			if err != nil {
				if r.Context().Err() == nil {
					t.Error(err)
				}
				return // the caller has left
			}
			defer res.Body.Close()
			if _, err := io.Copy(io.Discard, res.Body); err != nil {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			w.WriteHeader(res.StatusCode)
		}
		chain[i] = launchWith("app"+strconv.Itoa(i), "--app-port", httpApp(t, relay))
	}
	for _, s := range chain {
		s.meet().WaitFor("/v1.0/healthz")
	}
	for _, s := range last {
		s.meet().WaitFor("/v1.0/healthz/outbound")
	}

	// call calls the last app through all others. It returns the status and the number of calls that have arrived.
	call := func(t *testing.T, app, method string) (status, calls int) {
		t.Helper()
		before := last[app].calls("recv")
		a := chain[0].Call(http.MethodPost, "/v1.0/invoke/app1/method/"+method+"?"+app, "order")
		return a.Status, last[app].calls("recv") - before
	}
	for name, way := range map[string]struct {
		app, method string
		status      int
	}{
		"error 500":                              {"web", "500", http.StatusInternalServerError},
		"error 503":                              {"web", "503", http.StatusServiceUnavailable},
		"error 404":                              {"web", "404", http.StatusNotFound},
		"no app on the port":                     {"gone", "", http.StatusInternalServerError},
		"the connection ends without a response": {"web", "close", http.StatusInternalServerError},
		"the connection ends within the body":    {"web", "half", http.StatusBadGateway},
		"gRPC error":                             {"rpc", "fail", http.StatusConflict},
		"failed health check":                    {"sick", "", http.StatusInternalServerError},
	} {
		t.Run(name, func(t *testing.T) {
			status, calls := call(t, way.app, way.method)
			require.Equal(t, way.status, status)
			require.Equal(t, 1+retries, calls)
		})
	}

	// The other calls need longer than this time-out on a busy machine.
	for _, s := range append(chain[:], last["web"]) {
		s.write("resources.yaml", policies("700ms"))
		s.reload()
	}
	for name, method := range map[string]string{"no response": "silent", "slow header": "slow"} {
		t.Run(name, func(t *testing.T) {
			before, began := chain[0].calls("sent"), time.Now()
			status, calls := call(t, "web", method)
			require.Equal(t, http.StatusInternalServerError, status)
			require.GreaterOrEqual(t, time.Since(began), (1+retries)*700*time.Millisecond)
			require.LessOrEqual(t, chain[0].calls("sent")-before, 1+retries) // an attempt may end before it is sent
			// On a busy machine, not every call reaches the last app within the time-out. The time-outs of all
			// sidecars end at nearly the same time, so one of them may repeat its call before it knows that its
			// caller has left.
			require.LessOrEqual(t, calls, 1+retries*middle)
		})
	}
}

// refusingPort returns a port on which nobody can listen, because a connection uses it.
func refusingPort(t *testing.T) string {
	t.Helper()
	conn, err := net.Dial("tcp", "127.0.0.1:"+httpApp(t, echo))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return portOf(conn.LocalAddr().String())
}

// calls returns how many calls the sidecar has "sent" to others, or how many it has received from them ("recv").
func (s *sidecar) calls(direction string) (n int) {
	s.T.Helper()
	counter := regexp.MustCompile(`(?m)^dapr_runtime_service_invocation_req_` + direction + `_total{.*} (\d+)$`)
	for _, m := range counter.FindAllStringSubmatch(s.metrics(), -1) {
		calls, err := strconv.Atoi(m[1])
		require.NoError(s.T, err)
		n += calls
	}
	return n
}
