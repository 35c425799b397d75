package daprd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/authority"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// newAuthority starts a certificate authority and returns the flags and the environment for
// sidecars. mtls is spec.mtls of its Configuration, in YAML.
func newAuthority(t *testing.T, mtls string) (args, env []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context())) // ended by the cleanup
	a, wait, err := authority.Start(ctx, t.TempDir(), mtls)
	t.Cleanup(cancel)
	require.NoError(t, err)
	t.Cleanup(func() {
		cancel()
		require.NoError(t, wait())
	})
	return a.Args, []string{a.Env}
}

func TestSidecarsProveWhoTheyAre(t *testing.T) {
	t.Parallel()
	args, env := newAuthority(t, "{}")
	home := t.TempDir()
	callee := start(t, "callee", rig.Given{
		Home: home, Env: env, Args: append([]string{"--app-port", httpApp(t, echo)}, args...),
		Config: `
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: guarded}
spec:
  accessControl:
    defaultAction: deny
    policies:
    - appId: friend
      defaultAction: deny
      operations:
      - name: /open/**
        httpVerb: [GET]
        action: allow
`,
	})
	callee.WaitFor("/v1.0/healthz")
	friend := start(t, "friend", rig.Given{Home: home, Env: env, Args: args})
	stranger := start(t, "stranger", rig.Given{Home: home, Env: env, Args: args})
	plain := start(t, "plain", rig.Given{Home: home})

	for _, c := range []struct {
		name   string
		from   *sidecar
		method string
		path   string
		code   int
		body   string
	}{
		{"an allowed method", friend, http.MethodGet, "open/a/b", http.StatusOK, ""},
		{"another verb", friend, http.MethodPost, "open/a", http.StatusForbidden, "denied"},
		{"another method", friend, http.MethodGet, "closed", http.StatusForbidden, "denied"},
		{"a way around the rule", friend, http.MethodGet, "open/../closed", http.StatusForbidden, "denied"},
		{"an app without a policy", stranger, http.MethodGet, "open/a", http.StatusForbidden, "denied"},
		{"a caller without a certificate", plain, http.MethodGet, "open/a", http.StatusInternalServerError, "failed to invoke"},
	} {
		req, err := http.NewRequest(c.method, c.from.URL+"/v1.0/invoke/callee/method/"+c.path, http.NoBody)
		require.NoError(t, err, c.name)
		req.Header.Set("dapr-caller-app-id", "friend") // the certificate counts, not the header
		res, err := c.from.Client.Do(req)
		require.NoError(t, err, c.name)
		body, err := io.ReadAll(res.Body)
		require.NoError(t, err, c.name)
		require.NoError(t, res.Body.Close())
		require.Equal(t, c.code, res.StatusCode, "%s: %s", c.name, body)
		require.Contains(t, string(body), c.body, c.name)
	}
}

func TestCertificatesAreRenewedUnderLoad(t *testing.T) {
	tier.Second(t, "is a long load test")
	t.Parallel()
	const lifetime = 8 * time.Second
	args, env := newAuthority(t, "{workloadCertTTL: "+lifetime.String()+", allowedClockSkew: 1m}")
	home := t.TempDir()
	callee := start(t, "callee", rig.Given{Home: home, Env: env, Args: append([]string{"--app-port", httpApp(t, echo)}, args...)})
	callee.WaitFor("/v1.0/healthz")
	began := time.Now()
	call := func(from *sidecar) {
		res, err := from.Client.Post(from.URL+"/v1.0/invoke/callee/method/echo", "text/plain", strings.NewReader("hello"))
		require.NoError(t, err)
		body, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.Equal(t, http.StatusOK, res.StatusCode, string(body))
	}
	caller := start(t, "caller", rig.Given{Home: home, Env: env, Args: args})
	caller.WaitFor("/v1.0/healthz")
	for time.Since(began) < lifetime+time.Second {
		call(caller)
		time.Sleep(20 * time.Millisecond) // other tests run at the same time
	}
	late := start(t, "late", rig.Given{Home: home, Env: env, Args: args})
	late.WaitFor("/v1.0/healthz")
	// A new connection checks the callee's certificate, whose renewal a stall can delay beyond its end.
	eventually.True(t, func() bool {
		return late.Call(http.MethodGet, "/v1.0/invoke/callee/method/echo", "").Status == http.StatusOK
	}, "the callee has a valid certificate")
}

func TestAnUnreachableAuthorityIsNamed(t *testing.T) {
	t.Parallel()
	_, env := newAuthority(t, "{}")
	home := t.TempDir()
	s := rig.Spawn(t, home, "daprd", []string{
		"--app-id", "a", "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0", "--enable-mtls", "--sentry-address", "127.0.0.1:1",
	}, env)
	s.WaitLog("waiting for a certificate from the certificate authority at 127.0.0.1:1")
	s.WaitLog("connection refused")

	// Until there is a certificate, nobody can take the sidecar for ready.
	i, found := rig.Registered(t, home, s.Cmd.Process.Pid)
	require.True(t, found)
	for _, port := range []int{i.HTTPPort, i.GRPCPort, i.MetricsPort} {
		_, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		require.ErrorIs(t, err, syscall.ECONNREFUSED)
		if runtime.GOOS == "linux" {
			_, err = net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
			require.ErrorIs(t, err, syscall.EADDRINUSE, "no other program gets the port")
		}
	}
}
