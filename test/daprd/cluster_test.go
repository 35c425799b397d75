package daprd

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	authv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/controlplane/operator"
	"github.com/hyperdapr/dapr/pkg/controlplane/sentry"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// controlPlane is a certificate authority and an operator, with a fake API
// server.
type controlPlane struct {
	daprd      string // of the sidecars
	t          *testing.T
	api        *kubeapitest.Server
	kubeconfig string
	sentry     string // address
	anchors    []byte
}

// podToken returns the token of a pod whose service account is default.
func podToken(namespace, pod string) string {
	claims := fmt.Sprintf(`{"kubernetes.io":{"namespace":%q,"pod":{"name":%q}}}`, namespace, pod)
	return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + "." + namespace
}

func startControlPlane(t *testing.T, sentryFlags ...string) *controlPlane {
	t.Helper()
	c := &controlPlane{daprd: "daprd", t: t, api: kubeapitest.Start(t), kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	require.NoError(t, os.WriteFile(c.kubeconfig, fmt.Appendf(nil,
		`{"clusters":[{"name":"c","cluster":{"server":%q}}],"contexts":[{"name":"c","context":{"cluster":"c"}}],"current-context":"c"}`, c.api.Config().Host), 0o600))
	c.api.Answer(http.MethodPost, "/apis/authentication.k8s.io/v1/tokenreviews", func(w http.ResponseWriter, r *http.Request) {
		var review authv1.TokenReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		for _, known := range []string{podToken("shop", "a-1"), podToken("dapr-system", "operator-1")} {
			if review.Spec.Token == known {
				review.Status = authv1.TokenReviewStatus{Authenticated: true, Audiences: review.Spec.Audiences[:1]}
				review.Status.User.Username = "system:serviceaccount:" + regexp.MustCompile(`[^.]*$`).FindString(known) + ":default"
			}
		}
		_ = json.NewEncoder(w).Encode(review)
	})
	c.pod("dapr-system", "operator-1", "dapr.io/control-plane", "operator")
	c.pod("shop", "a-1", "dapr.io/app-id", "a")

	// Sentry waits for the Configuration, which names sentry's address.
	port := servers.FreePort(t)
	c.sentry = "127.0.0.1:" + port
	c.api.Add("/apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations", map[string]any{
		"apiVersion": "dapr.io/v1alpha1", "kind": "Configuration", "metadata": map[string]any{"name": "daprsystem"},
		"spec": map[string]any{"mtls": map[string]any{"sentryAddress": c.sentry, "controlPlaneTrustDomain": "cluster.local"}},
	})
	c.service(sentry.Main, regexp.MustCompile(`dapr-sentry is listening on .*:(\d+)"`), nil,
		append(sentryFlags, "--mode", "kubernetes", "--trust-domain", "cluster.local", "--port", port, "--listen-address", "127.0.0.1")...)
	secrets := kubeapi.Of[corev1.Secret](c.api.Client(), "", "v1", "secrets")
	eventually.True(t, func() bool {
		secret, err := secrets.Get(t.Context(), "dapr-system", "dapr-trust-bundle")
		if err == nil {
			c.anchors = secret.Data["ca.crt"]
		}
		return err == nil
	}, "there is a trust bundle")
	return c
}

func (c *controlPlane) pod(namespace, name, annotation, value string) {
	c.t.Helper()
	c.api.Add("/api/v1/namespaces/"+namespace+"/pods", &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{annotation: value}},
		Spec:       corev1.PodSpec{ServiceAccountName: "default"},
	})
}

// component adds a component that keeps state in memory.
func (c *controlPlane) component(namespace, name string, scopes ...string) {
	c.t.Helper()
	c.api.Add("/apis/dapr.io/v1alpha1/namespaces/"+namespace+"/components", map[string]any{
		"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": map[string]any{"name": name}, "scopes": scopes,
		"spec": map[string]any{"type": "state.in-memory", "version": "v1", "metadata": []any{}},
	})
}

// running is a service of the control plane.
type running struct {
	port string
	stop func()
}

type mainFunc func(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error

// service starts a service and waits until it listens.
func (c *controlPlane) service(main mainFunc, listens *regexp.Regexp, env map[string]string, args ...string) running {
	c.t.Helper()
	var log lockedbuffer.Buffer
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.t.Context())) // stop cancels it
	done := make(chan error, 1)
	go func() {
		done <- main(ctx, append(args, "--kubeconfig", c.kubeconfig, "--healthz-port", "0", "--metrics-port", "0"), func(name string) (string, bool) {
			if name == "NAMESPACE" {
				return "dapr-system", true
			}
			v, set := env[name]
			return v, set
		}, &log, &log)
	}()
	stopped := false
	stop := func() {
		if !stopped {
			stopped = true
			cancel()
			require.NoError(c.t, <-done)
		}
	}
	c.t.Cleanup(func() {
		stop()
		if c.t.Failed() {
			c.t.Log(log.String())
		}
	})
	eventually.True(c.t, func() bool { return listens.MatchString(log.String()) }, "the service listens")
	return running{listens.FindStringSubmatch(log.String())[1], stop}
}

// file returns the path of a file with the text.
func (c *controlPlane) file(text string) string {
	c.t.Helper()
	path := filepath.Join(c.t.TempDir(), "file")
	require.NoError(c.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *controlPlane) operator(port string) running {
	c.t.Helper()
	return c.service(operator.Main, regexp.MustCompile(`the operator is listening on .*:(\d+)"`),
		map[string]string{"DAPR_SENTRY_TOKEN_FILE": c.file(podToken("dapr-system", "operator-1")), "ENABLE_WEBHOOKS": "false"},
		"--port", port, "--listen-address", "127.0.0.1", "--trust-anchors-file", c.file(string(c.anchors)))
}

// sidecar starts the sidecar of the app a in the namespace shop. port is where the operator listens.
func (c *controlPlane) sidecar(port string, args ...string) *rig.Process {
	c.t.Helper()
	return rig.Spawn(c.t, c.t.TempDir(), c.daprd, append([]string{
		"--app-id", "a", "--mode", "kubernetes", "--control-plane-address", "127.0.0.1:" + port, "--sentry-address", c.sentry,
		"--dapr-http-port", "0", "--dapr-grpc-port", "0", "--dapr-internal-grpc-port", "0", "--metrics-port", "0", "--dapr-public-port", "0",
		"--dapr-listen-addresses", "127.0.0.1", "--disable-builtin-k8s-secret-store",
	}, args...), []string{
		"NAMESPACE=shop", "DAPR_TRUST_ANCHORS=" + string(c.anchors), "DAPR_SENTRY_TOKEN_FILE=" + c.file(podToken("shop", "a-1")),
		"DAPR_CONTROLPLANE_NAMESPACE=dapr-system", "DAPR_CONTROLPLANE_TRUST_DOMAIN=cluster.local",
	})
}

var apiPort = regexp.MustCompile(`HTTP server is running on port (\d+)"`)

// In Kubernetes, the sidecar uses the resources of its namespace and scope, and
// notices changes that were made while the operator was not running.
func TestResourcesOfAClusterThatChangeAreFollowed(t *testing.T) {
	t.Parallel()
	c := startControlPlane(t)
	port := servers.FreePort(t)
	first := c.operator(port)
	c.component("shop", "mem")
	c.component("bank", "foreign")
	c.component("shop", "theirs", "other")
	s := c.sidecar(port, "--enable-mtls")
	s.WaitLog("HTTP server is running on port")
	base := "http://127.0.0.1:" + apiPort.FindStringSubmatch(s.Log())[1]
	responds := func(store string, code int) {
		t.Helper()
		eventually.True(t, func() bool {
			res, err := http.Get(base + "/v1.0/state/" + store + "/k")
			if err != nil {
				return false
			}
			require.NoError(t, res.Body.Close())
			return res.StatusCode == code
		}, "%s responds with %d", store, code)
	}
	responds("mem", http.StatusNoContent)
	responds("foreign", http.StatusBadRequest)
	responds("theirs", http.StatusBadRequest)

	c.component("shop", "more")
	responds("more", http.StatusNoContent)
	components := kubeapi.Of[json.RawMessage](c.api.Client(), "dapr.io", "v1alpha1", "components")
	require.NoError(t, components.Delete(t.Context(), "shop", "more"))
	responds("more", http.StatusBadRequest)

	first.stop()
	c.component("shop", "meanwhile")
	responds("mem", http.StatusNoContent)
	c.operator(port)
	responds("meanwhile", http.StatusNoContent)
	require.True(t, s.Running())
}

// In a cluster without mTLS, sidecars need a certificate for the operator only. One of the
// components needs the program daprd-all.
func TestClusterWithoutMTLS(t *testing.T) {
	t.Parallel()
	c := startControlPlane(t)
	port, internal := servers.FreePort(t), servers.FreePort(t)
	c.operator(port)
	c.component("shop", "mem")
	c.api.Add("/apis/dapr.io/v1alpha1/namespaces/shop/components", map[string]any{
		"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": map[string]any{"name": "orders"},
		"spec": map[string]any{"type": "bindings.mqtt3", "version": "v1", "metadata": []any{
			map[string]any{"name": "url", "value": "mqtt://" + servers.MQTT(t)}, map[string]any{"name": "topic", "value": "orders"},
			map[string]any{"name": "consumerID", "value": "shop"},
		}},
	})
	c.daprd = rig.DaprdWithAll
	s := c.sidecar(port, "--dapr-internal-grpc-port", internal)
	s.WaitLog("dapr initialized")
	res, err := http.Get("http://127.0.0.1:" + apiPort.FindStringSubmatch(s.Log())[1] + "/v1.0/state/mem/k")
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusNoContent, res.StatusCode, "the component of the operator")
	require.Equal(t, "daprd-all", runs(s))

	// The port for other sidecars responds to HTTP/2 in plain text.
	conn, err := net.Dial("tcp", "127.0.0.1:"+internal)
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"))
	require.NoError(t, err)
	frame := make([]byte, 9)
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(rig.Deadline)))
	_, err = io.ReadFull(conn, frame)
	require.NoError(t, err)
	require.EqualValues(t, 4, frame[3], "a SETTINGS frame")
}
